import { inPage } from "../fixtures/harness.mjs";

inPage("a due time is broadcast at once, unless the other tabs still wait for an earlier one", async (h) => {
  const start = Date.now();
  let now = start;
  const clock = { now: () => now, sleep: () => new Promise(() => {}) };
  // Merged notifications wait for a timer, which never fires here.
  h.stopTimers();
  const broker = await h.open({ definitions: { queues: { jobs: {} } }, clock });
  const posted = [];
  h.patch(BroadcastChannel.prototype, "postMessage", () => ({ due }) => {
    if (due) posted.push(due - start);
  });
  for (const delay of [500, 500, 600, 700, 400]) await broker.enqueue("jobs", delay, { delay });
  h.equal(posted, [500, 400]);
  now += 400;
  await broker.enqueue("jobs", "the others may have polled", { delay: 400 });
  h.equal(posted, [500, 400, 800]);
});
