// What examples/notes/README.md says about dexie-encrypted and dexie-export-import.
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { host, open } from "../packaging/support/browser.mjs";
import { project, run } from "./support/project.mjs";

const folder = await project("fixtures/dexie-addons");
await run(folder, "vite build");

const inPage = async (t, work, ...values) =>
  (await open(t, await host(t, join(folder, "dist")))).evaluate(work, ...values);

async function saveOne(encrypted) {
  const app = await globalThis.openApp(encrypted);
  await app.save(1, "milk");
  return { relayed: await app.relayed(), staged: await app.db.outbox.count(), errors: app.errors };
}

test("dexie-encrypted: with the staging table left out of its settings, messages are relayed", async (t) => {
  assert.deepEqual(await inPage(t, saveOne, ["notes"]), { relayed: ["milk"], staged: 0, errors: [] });
});

test("dexie-encrypted: the relay leaves an encrypted record, and reports it", async (t) => {
  const { relayed, staged, errors } = await inPage(t, saveOne, ["notes", "outbox"]);
  assert.deepEqual([relayed, staged, errors.length], [[], 1, 1]);
  assert.match(errors[0], /let no add-on encrypt it/);
});

/** Exports while a message is staged, and imports on another device. Resolves with what each device then sends. */
async function restoreBackup(options) {
  const [first, second] = [await globalThis.openApp(), await globalThis.openApp()];
  await first.save(1, "milk");
  await globalThis.importInto(second.db, await globalThis.exportDB(first.db, options), { acceptNameDiff: true });
  await second.save(2, "tea");
  return [await first.relayed(), await second.relayed(), await second.db.notes.count()];
}

test("dexie-export-import: a backup repeats its staged messages, unless `skipTables` names their table", async (t) => {
  assert.deepEqual(await inPage(t, restoreBackup, {}), [["milk"], ["milk", "tea"], 2]);
  assert.deepEqual(await inPage(t, restoreBackup, { skipTables: ["outbox"] }), [["milk"], ["tea"], 2]);
});
