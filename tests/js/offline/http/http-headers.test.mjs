// Which headers a request has when both `headers` and `request` have had their say.
import { forBothSenders, forReplay } from "../../fixtures/http-tests.mjs";

forReplay("a header that request has removed is not sent, and one that it has only left out is", async (h, _, t) => {
  const [TOKEN, KEY] = ["authorization", "idempotency-key"];
  const send = async (request) => {
    const server = t.scriptedServer(200);
    const sender = await t.open({
      fetch: server.fetch,
      request,
      headers: { Authorization: "token", Accept: "text/plain" },
      origins: ["https://bucket.invalid"],
    });
    await sender.add("a");
    await sender.start();
    return [TOKEN, KEY].filter((name) => server.requests[0].headers.has(name));
  };
  const put = (url, headers) => new Request(url, { method: "PUT", body: "x", headers });
  const without = (headers, ...names) => {
    for (const name of names) headers.delete(name);
    return headers;
  };
  const bucket = "https://bucket.invalid/7";
  for (const url of [bucket, "/api/7"]) {
    for (const [request, expected] of [
      [(given) => without(given.headers, TOKEN) && new Request(url, given), [KEY]],
      [({ headers }) => without(headers, TOKEN) && put(url), [KEY]],
      [({ headers }) => without(headers, TOKEN, KEY) && put(url), []],
      [({ headers }) => put(url, without(new Headers(headers), TOKEN)), [KEY]],
      [({ headers }) => put(url, without(new Headers(headers), KEY)), [TOKEN]],
      [(given) => put(url, without(given.clone().headers, TOKEN)), [KEY]],
      [() => put(url, { Accept: "text/plain" }), [TOKEN, KEY]],
      [({ headers }) => put(url, { Authorization: headers.get(TOKEN) }), [TOKEN, KEY]],
    ])
      h.equal(await send(request), expected, `${url}: ${request}`);
  }
  h.equal(await send(({ headers }) => put(bucket, without(new Headers(headers), TOKEN, KEY))), []);
  h.equal(
    await send(({ headers }) => put(`/api/${[...headers].length}`)),
    [TOKEN, KEY],
    "listing the headers removes none",
  );
});

forBothSenders("a headers function gets the URL and method of the request", async (h, _, t) => {
  const server = t.scriptedServer(200);
  const sender = await t.open({
    fetch: server.fetch,
    init: { method: "PUT" },
    headers: ({ method, url }) => ({ "X-For": `${method} ${url}` }),
  });
  await sender.add("a");
  await sender.start();
  h.equal(server.requests[0].headers.get("X-For"), `PUT ${location.origin}/api/x`);
});

forReplay(
  "when request changes the URL, the headers are those that the function gives for the new one",
  async (h, _, t) => {
    const headers = ({ url }) => ({
      Authorization: url.startsWith(location.origin) ? new URL(url).pathname : undefined,
    });
    for (const [url, expected] of [
      ["https://bucket.invalid/7", null],
      ["/api/7", "/api/7"],
    ]) {
      for (const isCopy of [true, false]) {
        const server = t.scriptedServer(200);
        let seen;
        const request = (given) => {
          seen = given.headers.get("Authorization");
          return new Request(url, isCopy ? given : { method: "PUT", body: "x" });
        };
        const sender = await t.open({ fetch: server.fetch, headers, request });
        const id = await sender.add("a");
        await sender.start();
        h.equal(
          [seen, server.requests[0].headers.get("Authorization"), server.requests[0].key],
          ["/api/x", expected, id],
        );
      }
    }
  },
);
