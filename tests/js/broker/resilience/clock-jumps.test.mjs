/** The device's own clock, not a test clock, when it jumps, drifts or changes its offset. */
import { inPage, withPages } from "../../fixtures/harness.mjs";

inPage("the clock jumps a year each way: nothing comes early or twice, and a retry does not wait a year", async (h, pb) => {
  const DAY = 86_400_000;
  let offset = 0;
  h.patch(Date, "now", (now) => () => now() + offset);
  const broker = await h.openShop();
  await broker.enqueue("kitchen", "second", { delay: 2 * DAY });
  await broker.enqueue("kitchen", "first", { delay: DAY });
  await broker.enqueue("kitchen", "retry", { key: "other" });
  await broker.drain("kitchen", () => { throw new pb.RetryLater(600_000); });
  for (const [days, expected] of [[0, []], [-365, ["retry"]], [365, ["first", "second"]], [0, []], [365, []]]) {
    offset = days * DAY;
    await broker.poll();
    const got = [];
    await broker.drain("kitchen", (messages) => got.push(...h.bodies(messages)));
    h.equal(got, expected, `at ${days} days`);
  }
});

// Reports: croner#388
inPage("a clock that advances at every reading skips no message", async (h) => {
  let now = Date.now();
  h.patch(Date, "now", () => () => (now += 1_000));
  const broker = await h.openShop();
  const times = Array.from({ length: 100 }, (_, n) => now + 500 * (n + 1));
  await Promise.all(times.map((deliverAt) => broker.enqueue("kitchen", deliverAt, { deliverAt })));
  while (now <= times.at(-1)) await broker.poll();
  await broker.poll();
  h.equal(h.bodies(await broker.receive("kitchen", { top: Infinity })).sort(), times);
});

// Reports: node-schedule#435
withPages("delays keep their length across both changes of daylight saving time", 1, async ([page]) => {
  await page.page.emulateTimezone("Europe/Berlin");
  await page.run(async (h) => {
    let now = 0;
    h.patch(Date, "now", () => () => now);
    for (const change of [Date.UTC(2026, 2, 29, 1), Date.UTC(2026, 9, 25, 1)]) {
      h.ok(new Date(change - 1).getTimezoneOffset() !== new Date(change).getTimezoneOffset());
      now = change - 600_000;
      const broker = await h.openShop();
      await broker.enqueue("kitchen", "soup", { delay: 1_200_000 });
      for (const [step, count] of [[1_199_999, 0], [1, 1]]) {
        now += step;
        await broker.poll();
        h.equal(await broker.count("kitchen"), count);
      }
    }
  });
}, { only: "chromium" });

// Reports: vsivsi/meteor-job-collection#270
inPage("a server whose clock is off does not shift a retry", async (h) => {
  const { httpTransport } = await import("pocket-broker/http");
  const now = Date.UTC(2026, 0, 1);
  h.patch(Date, "now", () => () => now);
  for (const skew of [-2_460_000, 2_460_000]) {
    for (const retryAfter of ["120", new Date(now + skew + 120_000).toUTCString()]) {
      const broker = await h.openShop();
      const fetch = async () => new Response(null, { status: 503, headers: { "Date": new Date(now + skew).toUTCString(), "Retry-After": retryAfter } });
      await broker.route({ service: "Bank", transport: httpTransport({ url: "/bank", fetch }) });
      await Promise.all([h.next(broker, "transmission-failed"), h.order(broker, 1, { to: "Bank" })]);
      h.equal((await broker.transmissionQueue().first()).nextAttempt - now, 120_000, retryAfter);
    }
  }
});

inPage("a clock that is set back during poll does not keep it going", async (h) => {
  const ahead = [];
  const broker = await h.openShop({}, { clock: { now: () => Date.now() + (ahead.pop() ?? 0) } });
  await broker.enqueue("kitchen", "later", { delay: 600_000 });
  await broker.poll();
  ahead.push(3_600_000);
  h.equal([await h.within(10_000, broker.poll(), "poll"), await broker.delayed.count()], [0, 1]);
});

inPage("the clock is set back by an hour: a delay ends without a call, and `deliverAt` waits", async (h) => {
  let offset = 0;
  h.patch(Date, "now", (now) => () => now() + offset);
  const broker = await h.openShop();
  await broker.enqueue("kitchen", "absolute", { deliverAt: Date.now() + 600_000 });
  await broker.enqueue("kitchen", "long", { delay: 600_000 });
  h.patch(performance, "now", (now) => () => now.call(performance) + 600_000);
  await broker.enqueue("counter", "short", { delay: 200 });
  offset = -3_600_000;
  h.equal(h.bodies(await broker.receive("counter", { top: Infinity, timeout: 20_000 })), ["short"]);
  await broker.poll();
  h.equal(h.bodies(await broker.receive("kitchen", { top: Infinity })), ["long"], "it is over by the monotonic clock");
});
