// The tarball's `replay` in Node, a gateway that spoils chosen attempts, and the servers of fixtures/servers behind it.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer, request as httpRequest } from "node:http";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { pathToFileURL } from "node:url";
import { project, start } from "./project.mjs";

export const MINUTE = 60_000;

const folder = await project("fixtures/servers", "../../docs/recipes/idempotency");
const { openBroker, replay, testClock, toStoredRequest } = await import(pathToFileURL(join(folder, "client.mjs")));

const COMMANDS = {
  "django-idempotency-key": "python django_app.py",
  "@node-idempotency/core": "node express-app.mjs node-idempotency",
  "express-idempotency": "node express-app.mjs express-idempotency",
};
export const PACKAGES = Object.keys(COMMANDS);

/** `mode` is "settings" for those of docs/recipes/idempotency.md, or "defaults". Django servers of one mode share their database. */
export const startServer = (t, name, mode) => start(t, folder, `${COMMANDS[name]} ${mode}`);

/** A form with a file of `size` bytes. */
export function upload(size) {
  const form = new FormData();
  form.set("text", "photo");
  form.set("file", new Blob([new Uint8Array(size)]), "photo.jpg");
  return form;
}

/**
 * Forwards each attempt to `link.server`, and notes its key and the status that the client got, or "none". `link.steps` has a step for each of the next attempts:
 * - "lose": the server answers, and the connection breaks.
 * - "leave": the connection breaks while the server works. The work waits for `release`.
 * - "cut": the connection breaks in the middle of the body.
 * - Anything else goes to the server as X-Fault.
 * With several steps, such as "lose, resend", the client sees only the last. Browsers resend like that when a reused connection breaks.
 */
async function openGateway(t, link, user) {
  async function forward(request, body, step = "") {
    const headers = {
      ...request.headers,
      connection: "close",
      "x-user": user,
      "x-fault": step === "leave" ? "hold" : step,
    };
    const upstream = httpRequest(new URL(request.url, link.server.url), {
      method: request.method,
      headers,
      agent: false,
    });
    // The test breaks connections on purpose, and a server may answer before it has read the body.
    upstream.on("error", () => {});
    const answered = once(upstream, "response").then(
      async ([response]) => ({ status: response.statusCode, headers: response.headers, body: await buffer(response) }),
      () => undefined,
    );
    if (step === "cut") upstream.write(body.subarray(0, body.length >> 1), () => upstream.socket.end());
    else upstream.end(body);
    if (step === "leave") {
      await link.server.printed(new RegExp(`holding ${user}\\.`));
      upstream.destroy();
    }
    const answer = await answered;
    return ["lose", "leave", "cut"].includes(step) ? undefined : answer;
  }

  const gateway = createServer(async (request, response) => {
    const body = await buffer(request);
    let answer;
    for (const step of String(link.steps.shift() ?? "").split(", ")) answer = await forward(request, body, step);
    link.keys.push(request.headers["idempotency-key"]);
    link.statuses.push(answer?.status ?? "none");
    if (answer) response.writeHead(answer.status, answer.headers).end(answer.body);
    else response.destroy();
  }).listen(0, "127.0.0.1");
  await once(gateway, "listening");
  t.after(() => {
    gateway.close();
    gateway.closeAllConnections();
  });
  return `http://127.0.0.1:${gateway.address().port}`;
}

/** Signs a new user in, with a broker on a test clock. `credentials` is "token" or "session"; `options` go to `replay`. */
export async function openClient(t, server, { path = "/notes", credentials = "token", ...options } = {}) {
  const user = randomUUID();
  const link = { server, steps: [], keys: [], statuses: [] };
  const url = (await openGateway(t, link, user)) + path;
  const control = async (action) => (await fetch(`${server.url}test/${action}?user=${user}`)).json();
  let headers;
  const signIn = async () => {
    headers = (await control("sign-in"))[credentials];
  };
  await signIn();

  const clock = testClock();
  const broker = await openBroker(user, {
    clock,
    storage: "memory",
    definitions: { queues: { changes: { keepOutcomes: 86_400_000 } } },
  });
  t.after(() => broker.close());
  broker.addEventListener("message-failed", () => {});
  broker.activate("changes", replay({ headers: () => headers, ...options }));
  const pending = () => broker.pending("changes").toArray();
  const result = async () => (await broker.outcomes("changes").toArray()).at(-1).result;

  return Object.assign(link, {
    user,
    control,
    signIn,
    pending,
    result,
    advance: (ms) => clock.advance(ms),
    /** Enqueues a request in place of any earlier one, and makes the first attempt. */
    async send({ steps = [], text = "milk", json = JSON.stringify({ text }), form, key } = {}) {
      link.steps.push(...steps);
      const init = {
        method: "POST",
        body: form ?? json,
        headers: { ...(!form && { "Content-Type": "application/json" }), ...(key && { "Idempotency-Key": key }) },
      };
      await broker.enqueue("changes", await toStoredRequest(new Request(url, init)), { key: "note", replace: true });
      await clock.advance(0);
    },
    /** Makes one more attempt. */
    async retry() {
      assert.equal(await broker.retryNow("changes"), 1);
      await clock.advance(0);
    },
    /** Lets the attempt of the step "leave" finish. */
    async release() {
      await control("release");
      await server.printed(new RegExp(`finished ${user}\\.`));
    },
    /** The server has the note once, and the request is done with this user's answer. */
    async assertSavedOnce(text = "milk") {
      assert.deepEqual(await control("notes"), [text]);
      assert.deepEqual(await pending(), []);
      assert.deepEqual((await result()).body, { user, text });
    },
  });
}
