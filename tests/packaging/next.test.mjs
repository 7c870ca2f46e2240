import assert from "node:assert/strict";
import { test } from "node:test";
import { ANSWER, visit } from "./support/browser.mjs";
import { project, run, start } from "./support/project.mjs";

// Reports: vercel/next.js#29362
test("Next.js app router: the server imports the package and renders, the client runs a conversation", async (t) => {
  const folder = await project("fixtures/app", "fixtures/next");
  await run(folder, "next build");
  const { url } = await start(t, folder, "next start --hostname 127.0.0.1 --port 0");
  assert.match(await (await fetch(url)).text(), /<main data-server="function"><output><\/output>/);
  assert.deepEqual(await visit(t, url), { text: ANSWER, wasm: 1 });
});
