// examples/offline-form, from type check to delivery.
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { submitOffline } from "./support/offline-form.mjs";
import { project, run, VITE } from "./support/project.mjs";

const folder = await project("../../examples/offline-form");
const vite = `"${VITE[8]}"`;

test("the app has at most 40 lines", async () => {
  assert.ok((await readFile(join(folder, "src/main.ts"), "utf8")).trimEnd().split("\n").length <= 40);
});

for (const mode of ["dev", "preview"]) {
  test(`vite ${mode}: submissions are counted offline, survive a reload and arrive in order on reconnect`, async (t) => {
    if (mode === "preview") await run(folder, `tsc && ${vite} build`);
    await submitOffline(t, folder, mode);
  });
}
