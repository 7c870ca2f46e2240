/** Real Standard Schema validators at run time; types/libraries/validators.ts has their types. */
import { inPage, scripts } from "../../fixtures/harness.mjs";
import { bundle } from "../../support/example.mjs";

scripts.set("/validators.js", await bundle(`
  import { type } from "arktype";
  import * as v from "valibot";
  import * as z from "zod";
  export const zod = z.object({ id: z.string().transform(Number), count: z.number().default(1) });
  export const valibot = v.object({ id: v.pipe(v.string(), v.transform(Number)), count: v.optional(v.number(), 1) });
  export const arktype = type({ id: "string.numeric.parse", count: "number = 1" });
`));

for (const library of ["zod", "valibot", "arktype"]) {
  inPage(`${library} rejects invalid bodies, and valid ones arrive as they were sent`, async (h, _, library) => {
    const schema = (await import("/validators.js"))[library];
    const broker = await h.openShop({ messageTypes: { Order: schema }, queues: { jobs: { body: schema } } });
    const dialog = await h.dialog(broker);
    const senders = { kitchen: (body) => dialog.send("Order", body), jobs: (body) => broker.enqueue("jobs", body) };
    for (const [queue, send] of Object.entries(senders)) {
      const { message, details: { issues: [issue] } } = await h.rejects(send({ id: 7 }), { code: "ValidationFailed" });
      h.ok(message.includes(issue.message), message);
      h.equal(Array.from(issue.path, (step) => step.key ?? step), ["id"]);
      await send({ id: "7", extra: true });
      h.equal(h.bodies(await broker.receive(queue, { top: Infinity })), [{ id: "7", extra: true }]);
    }
  }, { argument: library });
}

inPage("a service's `initiates` must be a list of names, and is neither stored nor enforced", async (h) => {
  const counter = (initiates) => ({ services: { Counter: { queue: "counter", initiates } } });
  const broker = await h.openShop(counter(["Ordering"]));
  await broker.define(counter([]));
  await h.order(broker);
  h.equal(await broker.count("kitchen"), 1);
  await h.rejects(broker.define(counter("Ordering")), { code: "InvalidArgument" });
});
