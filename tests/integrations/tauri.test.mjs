// The Tauri snippet of docs/bundlers.md (fixtures/your-server): the real JavaScript of its HTTP plugin, with a stand-in for the Rust side.
import assert from "node:assert/strict";
import { test } from "node:test";
import { ENTRIES, LIMIT, listen, openClient } from "./support/backends.mjs";

/** The plugin's commands. Like its Rust side, they know no CORS and reject with a string. */
function commands() {
  const resources = [];
  return {
    fetch: (data, { headers }) =>
      resources.push({ ...JSON.parse(decodeURIComponent(headers["client-config"])), data }) - 1,
    async fetch_send({ rid }) {
      const { method, url, headers, data } = resources[rid];
      const response = await fetch(url, { method, headers, body: data.length > 0 ? Uint8Array.from(data) : undefined });
      // The last byte of a chunk says whether the body has ended.
      const chunks = [[...new Uint8Array(await response.arrayBuffer()), 0], [1]];
      return {
        status: response.status,
        statusText: response.statusText,
        url: response.url,
        headers: [...response.headers],
        rid: resources.push(chunks) - 1,
      };
    },
    fetch_read_body: ({ rid }) => resources[rid].shift(),
    fetch_cancel() {},
    fetch_cancel_body() {},
  };
}

for (const entry of ENTRIES) {
  test(
    `${entry}: writes reach a server without CORS, also after an outage, and a sign-in page does not count as saved`,
    LIMIT,
    async (t) => {
      const server = { isDown: false, saved: [] };
      const url = await listen(t, ({ method }, body) => {
        if (server.isDown) return undefined;
        if (method === "GET")
          return { status: 200, headers: { "Content-Type": "text/html" }, body: "<h1>Sign in</h1>" };
        if (String(body) === "signed out") return { status: 303, headers: { Location: "/login" } };
        server.saved.push(String(body));
        return { status: 200, body: "{}" };
      });
      const client = await openClient(t, await listen(t, () => ({ status: 404 })), entry, "tauri", url);
      const native = commands();
      await client.page.exposeFunction("native", async (command, ...given) => native[command.split("|")[1]](...given));
      await client.page.evaluate(() => {
        globalThis.__TAURI_INTERNALS__ = {
          invoke: (command, given, options) =>
            globalThis
              .native(command, given instanceof Uint8Array ? [...given] : given, options)
              .catch(({ message }) => Promise.reject(message)),
        };
      });
      const write = (body) => [`${url}notes`, { method: "POST", body }];

      await client.send(...write("milk"));
      await client.settled();
      server.isDown = true;
      await client.queue([write("tea"), write("signed out")], () => {
        server.isDown = false;
      });
      const failed = await client.settled();
      assert.deepEqual(
        [server.saved, failed.map(({ lastError }) => lastError.includes("/login"))],
        [["milk", "tea"], [true]],
      );
    },
  );
}
