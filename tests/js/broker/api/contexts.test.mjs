/** One tour of the package in a window and in each kind of worker, through the APIs where browsers differ: IndexedDB, Web Locks, Blobs and timers. */
import assert from "node:assert/strict";
import { scripts, withPages } from "../../fixtures/harness.mjs";

/** Runs in the context under test, and reports what it saw. */
async function tour({ openBroker }) {
  const name = `tour-${crypto.randomUUID()}`;
  const options = {
    wasm: "/pkg/wasm/pocket_broker_bg.wasm",
    definitions: {
      queues: { counter: {}, kitchen: {}, reminders: {} },
      services: { Counter: { queue: "counter" }, Kitchen: { queue: "kitchen", contracts: ["DEFAULT"] } },
    },
  };
  const first = await openBroker(name, options);
  const dialog = await first.beginDialog({ from: "Counter", to: "Kitchen" });
  await dialog.send("DEFAULT", new Blob(["soup"], { type: "text/plain" }));
  await first.close();

  const broker = await openBroker(name, options);
  const kitchen = await broker.transaction(async (tx) => {
    const [order] = await tx.receive("kitchen");
    const { held } = await navigator.locks.query();
    await tx.send(order, "DEFAULT", "ready");
    await tx.endConversation(order);
    return {
      order: [order.body.type, await order.body.text()],
      isLocked: held.some((lock) => lock.name.endsWith(order.conversationGroupId)),
    };
  });
  const answers = await broker.receive("counter", { top: Infinity });
  await broker.endConversation(answers[0]);
  const conversations = await broker.conversations().toArray();

  const due = Date.now() + 50;
  await broker.enqueue("reminders", "later", { delay: 50 });
  const [reminder] = await broker.receive("reminders", { timeout: Infinity });
  const isEarly = Date.now() < due;
  await broker.close();
  return {
    scope: globalThis.constructor.name,
    ...kitchen,
    answers: answers.map(({ messageTypeName, body }) => body ?? messageTypeName.split("/").at(-1)),
    conversations,
    reminder: reminder.body,
    isEarly,
  };
}

// A classic script, which every kind of worker can load in every browser. It answers on the port that comes with a message.
scripts.set(
  "/fixtures/tour.js",
  `
  importScripts("/pkg/dist/classic.js");
  const answer = (event) => {
    const done = (${tour})(PocketBroker).catch((error) => String(error)).then((seen) => event.ports[0].postMessage(seen));
    event.waitUntil?.(done);
  };
  addEventListener("message", answer);
  addEventListener("connect", ({ ports: [port] }) => { port.onmessage = answer; });
`,
);

async function tourInWorker(h, _, scope) {
  const url = "/fixtures/tour.js";
  const start = {
    DedicatedWorkerGlobalScope: () => new Worker(url),
    SharedWorkerGlobalScope: () => new SharedWorker(url).port,
    ServiceWorkerGlobalScope: async () => {
      const registration = await navigator.serviceWorker.register(url);
      h.afterwards(() => registration.unregister());
      return (await navigator.serviceWorker.ready).active;
    },
  };
  const worker = await start[scope]();
  // Firefox may collect a worker that nothing refers to.
  h.state.worker = worker;
  const { port1, port2 } = new MessageChannel();
  worker.postMessage("begin", [port2]);
  return new Promise((resolve) => {
    port1.onmessage = ({ data }) => resolve(data);
  });
}

for (const scope of ["Window", "DedicatedWorkerGlobalScope", "SharedWorkerGlobalScope", "ServiceWorkerGlobalScope"]) {
  withPages(
    `a whole conversation with a Blob, across a reopening, and a delayed message (${scope})`,
    1,
    async ([page]) => {
      const seen = await page.step(scope === "Window" ? `(_, pb) => (${tour})(pb)` : tourInWorker, scope);
      assert.deepEqual(seen, {
        scope,
        order: ["text/plain", "soup"],
        isLocked: true,
        answers: ["ready", "EndDialog"],
        conversations: [],
        reminder: "later",
        isEarly: false,
      });
    },
  );
}
