import { inPage } from "../../fixtures/harness.mjs";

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

inPage("a busy tab goes on broadcasting its commits while its timers are throttled", async (h) => {
  let now = Date.now();
  const clock = { now: () => now, sleep: () => new Promise(() => {}) };
  h.stopTimers();
  const broker = await h.open({ definitions: { queues: { jobs: {} } }, clock });
  await broker.enqueue("jobs", "begins a pause");
  let posts = 0;
  h.patch(BroadcastChannel.prototype, "postMessage", () => () => {
    posts += 1;
  });
  for (let index = 0; index < 20; index += 1) {
    now += 10;
    await broker.enqueue("jobs", index);
  }
  h.equal(posts, 5, "four commits share a post");
});
