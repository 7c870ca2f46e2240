/** The events that end a back-off also count during an attempt. tests/conformance/failures/resume_running.rs has the rules. */
import { inPage, withPages } from "../../fixtures/harness.mjs";

inPage("a request that times out after the online event is sent again at once", async (h) => {
  const { replay, toStoredRequest } = await import("/pkg/dist/http.js");
  const timers = h.stopTimers({ now: Date.now() });
  const broker = await h.open({ definitions: { queues: { requests: {} } } });
  await broker.enqueue("requests", await toStoredRequest(new Request("/notes", { method: "POST", body: "a" })));
  const failures = h.collect(broker, "message-failed");
  let calls = 0;
  const fetch = async () => {
    calls += 1;
    return calls === 1 ? new Promise(() => {}) : new Response(null, { status: 204 });
  };
  const activation = broker.activate("requests", replay({ fetch, timeout: 5_000 }));
  await h.until(() => calls === 1, "the request");
  dispatchEvent(new Event("online"));
  await timers.advanceUntil(() => failures.length > 0, "the timeout");
  await h.until(() => calls === 2, "the retry");
  await activation.stop();
  h.equal(await broker.count("requests"), 0);
});

withPages("the online event of another tab counts for a running handler and transport", 2, async ([page, other]) => {
  const name = await page.step(async (h, pb) => {
    const HOUR = 3_600_000;
    const broker = await h.openShop();
    const calls = [];
    h.state.calls = calls;
    // Notifications arrive in order, so the other tab's message follows its event.
    const isOnline = broker.receive("counter", { timeout: Infinity });
    broker.activate("kitchen", async () => {
      calls.push("handler");
      await isOnline;
      throw new pb.RetryLater(HOUR);
    });
    const send = async () => {
      calls.push("transport");
      await isOnline;
      return [{ status: "retry", after: HOUR }];
    };
    await broker.route({ service: "Far", transport: { send } });
    await h.order(broker);
    await h.order(broker, 1, { to: "Far" });
    await h.until(() => calls.length === 2, "both attempts");
    return broker.name;
  });
  await other.step(async (h, _, name) => {
    const timers = h.stopTimers();
    const broker = await h.open({}, name);
    dispatchEvent(new Event("online"));
    await timers.advance(0);
    await broker.enqueue("counter", "online");
    await broker.close();
  }, name);
  await page.step((h) => h.until(() => h.state.calls.length === 4, "both retries"));
});
