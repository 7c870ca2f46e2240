/** Firefox and WebKit fail a page's requests when a navigation begins. tests/conformance/failures/navigation.rs has the rules. */
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { address, allowErrors, browserName, inPage, withPages } from "../../fixtures/harness.mjs";
import { serve } from "../../support/server.mjs";

allowErrors("/work");
const options = { skip: browserName === "chromium" && "its requests go on until the page has gone" };

/** Starts a handler with one attempt, whose request gets no answer. */
async function startHandler(page, context, form) {
  const requests = new EventEmitter();
  const server = await serve({ handle: ({ url }, response) => requests.emit(url, response) || url === "/work" });
  context.after(server.close);
  const name = crypto.randomUUID();
  const sent = once(requests, "/work");
  await page.step(
    async (h, _, { name, url, form }) => {
      const broker = await h.open({ definitions: { queues: { jobs: {} } } }, name);
      await broker.enqueue("jobs", 1);
      const handler = ([message], tx) =>
        fetch(`${url}work`, { method: "POST", mode: "no-cors" }).then(
          () => {},
          (error) => {
            if (form === "throws") throw error;
            tx.fail(message, error);
          },
        );
      broker.activate("jobs", handler, {
        acrossKeys: form !== "throws",
        recoverability: { immediateRetries: 0, delayedRetries: 0 },
      });
      h.state.link = Object.assign(new BroadcastChannel(name), { onmessage: () => location.assign(`${url}next`) });
    },
    { name, url: server.url, form },
  );
  await sent;
  return { name, requests };
}

/** Makes the page of `startHandler` follow a link. Returns the link's response, still open, once the handler's attempt has ended. */
async function follow(observer, { name, requests }) {
  const next = once(requests, "/next");
  await observer.step(async (h, _, name) => {
    h.state.broker = await h.open({}, name);
    new BroadcastChannel(name).postMessage(0);
    await h.until(async () => (await h.state.broker.pending("jobs").first()).state !== "running", "the attempt's end");
  }, name);
  return (await next)[0];
}

for (const form of ["throws", "calls tx.fail"]) {
  withPages(
    `a handler that ${form} because the user follows a link keeps its attempt`,
    2,
    async ([observer, page], context) => {
      const response = await follow(observer, await startHandler(page, context, form));
      response.writeHead(302, { Location: address() }).end();
      const attempts = await observer.step(async (h) => {
        const seen = [];
        h.state.broker.activate("jobs", ([message]) => void seen.push(message.attempts));
        await h.until(() => seen.length > 0, "the message");
        return seen;
      });
      assert.deepEqual(attempts, [0]);
      await page.page.goto(address());
      await page.ready();
    },
    options,
  );
}

withPages(
  "if the page stays after a link, it handles the interrupted message itself",
  2,
  async ([observer, page], context) => {
    const attempt = await startHandler(page, context, "throws");
    attempt.requests.on("/work", (response) => response.end());
    (await follow(observer, attempt)).writeHead(204).end();
    await observer.step((h) => h.until(async () => !(await h.state.broker.pending("jobs").first()), "the retry"));
  },
  options,
);

inPage("after a navigation that is cancelled, a handler that keeps failing fails its message", async (h) => {
  const timers = h.stopTimers();
  const broker = await h.open({ definitions: { queues: { jobs: {} } } });
  const failures = h.collect(broker, "message-failed");
  await broker.enqueue("jobs", 1);
  let calls = 0;
  const handler = () => {
    calls += 1;
    if (calls === 1) dispatchEvent(new Event("beforeunload"));
    throw new Error("no soup");
  };
  const activation = broker.activate("jobs", handler, { recoverability: { immediateRetries: 0, delayedRetries: 0 } });
  await timers.advance(0);
  const { state, attempts, lastError } = await broker.pending("jobs").first();
  h.equal([calls, state, attempts, lastError, failures], [1, "ready", 0, null, []]);
  await timers.advance(1_000);
  h.equal((await broker.failed().first()).attempts, 1);
  await activation.stop();
});
