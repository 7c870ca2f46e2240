/** Defects that the kill test (torture/) found by chance, each reproduced on purpose. */
import assert from "node:assert/strict";
import { inPage, inFreshPage, withPages } from "../../fixtures/harness.mjs";

withPages("two tabs do not pass a failing batch back and forth", 2, async (pages) => {
  const name = `batch-${crypto.randomUUID()}`;
  for (const page of pages) {
    await page.step(async (h, pb, name) => {
      const broker = await h.open({ definitions: { queues: { work: {} } } }, name);
      Object.assign(h.state, { broker, batches: 0 });
      await broker.activate("work", async (messages) => {
        if (messages.length > 1) {
          h.state.batches += 1;
          // The other tab is in line for the group, so the rollback hands it over.
          await h.until(async () => (await navigator.locks.query()).pending.length > 0, "the other tab");
        }
        if (messages.some(({ body }) => body === "poison")) throw new pb.UnrecoverableError("poison");
      }, { top: 2 }).idle();
    }, name);
  }
  assert.deepEqual(await pages[0].step(async (h) => {
    const { broker } = h.state;
    await broker.enqueueMany("work", ["poison", "fine"]);
    await h.until(async () => h.state.batches > 2 || await broker.count("work") === 0, "an empty queue", 60_000);
    return (await broker.failed().toArray()).map(({ body }) => body);
  }), ["poison"]);
}, { locks: true });

async function stallAtFirstWrite(h) {
  const broker = await h.open({ definitions: { queues: { work: {}, other: {} } } });
  let stalled;
  let ended;
  h.patch(globalThis, "queueMicrotask", (original) => (task) => (stalled ? stalled.push(task) : original(task)));
  h.patch(IDBObjectStore.prototype, "put", (original) => function (...given) {
    if (this.name === "messages" && !stalled && !ended) {
      stalled = [];
      const resume = ({ type }) => {
        const tasks = stalled;
        [stalled, ended] = [undefined, type];
        for (const task of tasks) queueMicrotask(task);
      };
      for (const type of ["complete", "abort"]) this.transaction.addEventListener(type, resume);
    }
    return original.apply(this, given);
  });
  // The receive shares the storage transaction, and reads after the enqueue has written.
  await Promise.all([broker.enqueue("work", "once"), broker.receive("other")]);
  h.equal([ended, await broker.count("work")], ["abort", 1]);
}

inFreshPage("a storage transaction does not commit half of its work when microtasks stall, as in Firefox during window.open", stallAtFirstWrite);

inFreshPage("a commit that WebKit's dying network process leaves unanswered is not repeated", async (h) => {
  const broker = await h.open({ definitions: { queues: { work: {} } } });
  let hasDied = false;
  h.patch(IDBObjectStore.prototype, "put", (original) => function (...given) {
    const { transaction } = this;
    if (this.name === "messages" && !hasDied) {
      hasDied = true;
      // It commits, but the page is told of an abort.
      transaction.oncomplete = () => {
        const value = new DOMException("An internal error was encountered in the Indexed Database server", "UnknownError");
        Object.defineProperty(transaction, "error", { value }).dispatchEvent(new Event("abort"));
      };
    }
    return original.apply(this, given);
  });
  const { code, details } = await broker.enqueue("work", "once").catch((error) => error);
  h.equal([code, details?.outcome, await broker.count("work")], ["StorageLost", "unknown", 1]);
});

inPage("messages of a MessageChannel that WebKit's dying network process loses stop neither commits nor a large receive", async (h) => {
  const broker = await h.open({ definitions: { queues: { work: {} } } });
  let lost = 0;
  h.patch(MessagePort.prototype, "postMessage", (original) => function (message, ...rest) {
    if (message === null) lost += 1;
    else original.call(this, message, ...rest);
  });
  await Promise.all(Array.from({ length: 24 }, (_, n) => broker.enqueue("work", n, { key: n })));
  h.equal((await broker.drain("work", () => {}, { maxReaders: 4 })).handled, 24);
  h.ok(lost > 0, "the readers use a MessageChannel");
  await broker.enqueueMany("work", Array(300).fill("row"));
  h.equal((await broker.receive("work", { top: Infinity })).length, 300);
});
