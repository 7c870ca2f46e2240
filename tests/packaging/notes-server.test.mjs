// The server of examples/notes follows docs/servers.md.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";
import { notesApi } from "../../examples/notes/server.js";

test("the notes server stores a success under its key, but not a conflict", async (t) => {
  t.mock.method(console, "log", () => {});
  const server = createServer(notesApi()).listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => {
    server.close();
    server.closeAllConnections();
  });
  async function send(method, path, key, edit) {
    const response = await fetch(`http://127.0.0.1:${server.address().port}${path}`, {
      method,
      headers: { Authorization: "Bearer Home", "Idempotency-Key": key },
      body: JSON.stringify({ localId: "note", edit, text: `edit ${edit}` }),
    });
    return { status: response.status, ...(await response.json()) };
  }

  const created = await send("POST", "/", "first", 1);
  const { version } = await send("POST", `/${created.id}/change-elsewhere`, "other", 1);
  assert.equal((await send("PUT", `/${created.id}?base=${created.version}`, "second", 2)).status, 412);
  assert.equal((await send("PUT", `/${created.id}?base=${version}`, "second", 2)).status, 200);
  assert.deepEqual(await send("POST", "/", "first", 1), created);
});
