/** The bench notices failures without a driver, and its safe Dexie loop has the guarantees that it claims. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { handleRemote, openRemote } from "../../../bench/remote.mjs";
import { handleBench } from "../../../bench/server.mjs";
// For its explicit exit.
import "../support/browsers.mjs";
import { serve } from "../support/server.mjs";

/** @param {import("node:test").TestContext} context @returns {ReturnType<typeof openRemote>} */
async function open(context) {
  const server = await serve({
    mounts: { "/test/": fileURLToPath(new URL("bench-remote", import.meta.url)) },
    handle: (request, response) => handleRemote(request, response) || handleBench(request, response),
  });
  context.after(server.close);
  const remote = await openRemote("chromium", new URL("test/calls.mjs", server.url));
  context.after(remote.close);
  return remote;
}

test("an unhandled rejection in the page fails the call", async (context) => {
  const { call } = await open(context);
  await assert.rejects(call("leaveRejection"), /unhandled rejection: Error: left alone/);
});

test("a call that never ends fails at its limit", async (context) => {
  const { call } = await open(context);
  await assert.rejects(call("hang", null, 100), /has not finished within 0.1 s/);
});

test("two safe Dexie loops handle each row once, in the order of its key", async (context) => {
  const { call } = await open(context);
  const keys = Array.from({ length: 200 }, (_, n) => (n % 2 ? `own-${n}` : `shared-${n % 7}`));
  const handled = await call("runTwoLoops", keys);
  assert.equal(new Set(handled.map(({ loop }) => loop)).size, 2);
  for (const key of new Set(keys)) {
    const ids = handled.filter((row) => row.key === key).map(({ id }) => id);
    assert.deepEqual(
      ids,
      keys.flatMap((each, n) => (each === key ? [n + 1] : [])),
    );
  }
});

test("the safe Dexie loop gives up on a row after five attempts, and holds up only its key", async (context) => {
  const { call } = await open(context);
  assert.deepEqual(await call("runPoisoned"), [1, 1, 1, 1, 1, 3]);
});
