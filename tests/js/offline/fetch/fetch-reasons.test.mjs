// The reason of a request decides what follows, whatever words its failure has.
import { inPage } from "../../fixtures/harness.mjs";
import { withFetch } from "../../fixtures/offline-fetch-tests.mjs";

const check = (title, body) => inPage(title, withFetch(body));

// These two come first, because a page keeps the engine once it has loaded.
check("a request that a released build has stored without a reason is shown by its text", async (h, f) => {
  const table = [
    ["The request got no answer: the server can't be reached.", "offline"],
    ["The server answered 403. It has asked for a pause.", "forbidden"],
    ["Not sent yet: other requests to https://api.acme-design.info are failing.", "offline"],
    ["Not sent yet: https://sign.in has asked for a pause (Retry-After).", "failing"],
    ["RetryLater: Not sent yet: the form's page answered 502.", "failing"],
    ["Its headers could not be made (Error: Sign in to send your notes.).", "signIn"],
    ["The server answered 422: <redirect>", "refused: <redirect>", "422", "<redirect>"],
    ["The server answered 404.", "refused: Gone", "404", "<h1>Gone"],
    ["The server refused the form: No", "refused: No", "200", "No"],
    ["The server answered 404. That answer came after a redirect to /a", "unsure", "404"],
  ];
  const { dump, restore } = await import("/fixtures/database.mjs");
  const options = { ...f.NO_ENGINE, request() {} };
  const first = f.open(options);
  await first.direct("a");
  await Promise.all(table.slice(1).map(() => first.post("a")));
  await first.offline.close();
  const saved = await dump(`pocket-broker:fetch:${first.name}`);
  for (const [index, [, record]] of saved.stores.requests.records.entries()) {
    const [lastError, , HttpStatus, HttpBody] = table[index];
    const failed = HttpStatus && { lane: undefined, failure: { HttpStatus, HttpBody } };
    Object.assign(record, { key: String(index), lastError, reason: undefined, mayBeApplied: true }, failed);
    record.request.url = `https://host-${index}.test/`;
  }
  const name = h.name();
  await restore(saved, `pocket-broker:fetch:${name}`);
  h.equal(
    await f.drawn(f.open({ name, ...options }).offline),
    table.map(([, shown]) => shown),
  );
});

check("only SignInRequired from `headers` asks for a sign-in, with and without the engine", async (h, f) => {
  const { SignInRequired } = await import("pocket-broker/fetch");
  f.logs();
  for (const hasEngine of [false, true]) {
    for (const [error, expected] of [
      [new SignInRequired(), "signIn"],
      [new SignInRequired("Bitte anmelden."), "signIn"],
      [new Error("Sign in to send your notes."), "behind"],
    ]) {
      const app = f.open({ headers: () => Promise.reject(error) });
      if (hasEngine) await app.offline.broker();
      await app.post("a");
      await app.shows(([row]) => row?.state === (hasEngine ? "retrying" : "ready"));
      h.equal(await f.drawn(app.offline), [expected], error.message);
      await app.offline.close();
    }
  }
});

check("an error of `headers` that asks for a sign-in is not logged as a mistake", async (h, f) => {
  const logged = f.logs();
  const { SignInRequired } = await import("pocket-broker/fetch");
  const app = f.open({ headers: () => Promise.reject(new SignInRequired()) });
  await app.offline.broker();
  await app.post("a");
  await app.shows(([row]) => row?.state === "retrying");
  h.equal(logged, []);
});

check("requests that an outage holds back show its cause, whatever the host is called", async (h, f) => {
  f.logs();
  f.stopTime();
  const url = "https://api.acme-design.info/";
  for (const [status, expected] of [
    [undefined, "offline"],
    [500, "failing"],
    [401, "signIn"],
  ]) {
    const fetch = async () =>
      status ? new Response(null, { status }) : Promise.reject(new TypeError("Failed to fetch"));
    const { offline, shows } = f.open({ match: url, fetch });
    const broker = await offline.broker();
    const keys = [..."abcdefghijkl"];
    for (const key of keys) await broker.enqueue("requests", { url, method: "POST", headers: {} }, { key });
    await offline.flush();
    const rows = await shows((all) => all.length === keys.length && !all.some(({ running }) => running));
    h.equal(
      await f.drawn(offline),
      keys.map(() => expected),
    );
    h.ok(rows.some(({ reason }) => reason?.kind === "outage"));
  }
});

check("the words of a server or a callback do not change how a failed request is shown", async (h, f, pb) => {
  f.logs();
  for (const [status, text, expected] of [
    [422, "redirect_uri is missing", "refused: redirect_uri is missing"],
    [500, "The server refused the form", "failing"],
  ]) {
    const answers = [new Response(null, { status: 503 }), new Response(text, { status })];
    const { offline, post, shows } = f.open({ maxServerFailures: 1, fetch: async () => answers.shift() });
    await offline.broker();
    await post("a");
    await shows(([row]) => row?.state === "failed");
    h.equal(await f.drawn(offline), [expected]);
  }
  const { offline, direct, next, shows } = f.open({
    request(_, { headers }) {
      if (headers.HttpStatus) throw new pb.UnrecoverableError("The note is gone.");
    },
  });
  await direct("a", 429);
  (await next()).answer(422);
  await shows(([row]) => row.state === "failed");
  await offline.retry();
  await offline.flush();
  h.equal(await f.drawn(offline), ["refused: The note is gone."]);
});

check("a form's receipt counts unless a sender has judged the answer", async (h, _, pb) => {
  const { forms } = await import("/pkg/dist/forms.js");
  const { replay } = await import("/pkg/dist/http.js");
  const receipts = await caches.open("pocket-broker:receipts");
  h.patch(globalThis, "fetch", () => async () => new Response("<p>Notes"));
  for (const [first, repeats] of [
    [{ headers: () => Promise.reject(new pb.RetryLater(undefined, "sessionResponse is null")) }, 0],
    [{ onResponse: () => "retry" }, 1],
  ]) {
    const broker = await h.open({ definitions: { queues: { forms: {} } } });
    const id = await broker.enqueue("forms", { url: `${location.origin}/save`, method: "POST", headers: {} });
    await broker.drain("forms", replay(first));
    await receipts.put(`/pocket-broker-receipt?${id}`, new Response());
    await broker.retryNow("forms");
    const sent = [];
    await broker.drain(
      "forms",
      replay({ request: forms().request, fetch: async (url) => new Response(sent.push(url)) }),
    );
    h.equal([sent.length, await broker.count("forms")], [repeats, 0]);
  }
});
