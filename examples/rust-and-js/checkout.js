import { openBroker, saga, UnrecoverableError } from "pocket-broker";

/** The saga of src/checkout.rs in JavaScript. `server.post` takes and gives JSON, and refuses with `null`. */
export async function openCheckout(server) {
  async function post(path, body, step) {
    const receipt = JSON.parse(await server.post(path, step.idempotencyKey, JSON.stringify(body)));
    if (receipt === null) throw new UnrecoverableError("Refused.");
    return receipt;
  }
  const checkout = await saga(await openBroker("checkout"), "checkout", {
    steps: {
      charge: {
        run: (order, step) => post("charge", order, step),
        undo: (_, step) => post("refund", { undoes: step.runKey }, step),
      },
      cook: { run: ({ dish }, step) => post("cook", { dish, paid: step.results.charge.number }, step) },
    },
  });
  return {
    start: (id, dish) => checkout.start(id, { dish }),
    result: async (id) => (await checkout.result(id)).state,
    stop: () => checkout.stop(),
  };
}
