/** On SQLite, Chromium keeps a database and its Blobs in one file. These tests damage that file while the browser is closed. */
import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { newPage } from "../../fixtures/harness.mjs";
import { launch } from "../../support/browsers.mjs";

const PAGE = 4_096;
const MARK = "the middle of the large body";

async function visit(userDataDir, body, argument) {
  const browser = await launch("chromium", { userDataDir, store: "sqlite" });
  try {
    return await (await newPage(browser)).step(body, argument);
  } finally {
    await browser.close();
  }
}

async function fill(h, _, mark) {
  const { noise } = await import("/fixtures/database.mjs");
  const broker = await h.open({ definitions: { queues: { mail: {} } } }, "damaged");
  const large = noise(200_000);
  large.set(new TextEncoder().encode(mark), 100_000);
  for (const body of ["before", large, "after"]) await broker.enqueue("mail", body, { key: "a" });
  await broker.close();
  return broker.instanceId;
}

/** `check` gets the id that the database had before `damage`. */
function afterDamage(title, damage, check, expected) {
  test(title, { timeout: 90_000 }, async (t) => {
    const profile = mkdtempSync(join(tmpdir(), "pocket-broker-damaged-"));
    t.after(() => rmSync(profile, { recursive: true, force: true }));
    const instanceId = await visit(profile, fill, MARK);
    const folder = join(profile, "Default/IndexedDB");
    const files = readdirSync(folder, { recursive: true })
      .map((path) => join(folder, path))
      .filter((path) => statSync(path).isFile() && readFileSync(path).includes(MARK));
    assert.equal(files.length, 1);
    damage(files[0]);
    assert.deepEqual(await visit(profile, check, instanceId), expected);
  });
}

for (const [what, damage] of [
  ["deleted", rmSync],
  ["cut short", (file) => truncateSync(file, statSync(file).size / 2)],
]) {
  afterDamage(
    `if the file was ${what}, the broker starts empty and reports the loss`,
    damage,
    async (h, _, lastInstanceId) => {
      const broker = await h.open({ definitions: { queues: { mail: {} } }, lastInstanceId }, "damaged");
      const { lostInstanceId } = await h.next(broker, "storage-lost");
      await broker.enqueue("mail", "new");
      return [lostInstanceId === lastInstanceId, h.bodies(await broker.receive("mail", { top: Infinity }))];
    },
    [true, ["new"]],
  );
}

afterDamage(
  "if a page of a large body is wiped, that message moves to the error queue and the others are handled",
  (file) => {
    const bytes = readFileSync(file);
    const start = Math.floor(bytes.indexOf(MARK) / PAGE) * PAGE;
    writeFileSync(file, bytes.fill(0, start, start + PAGE));
  },
  async (h) => {
    const broker = await h.open({ definitions: { queues: { done: {} } } }, "damaged");
    broker.activate("mail", (messages, tx) => tx.enqueueMany("done", h.bodies(messages), { key: "a" }));
    // Calls fail while Chromium repairs the file.
    await h.until(async () => (await broker.count("done").catch(() => 0)) >= 2, "the other messages", 30_000);
    const failed = await broker.failed().toArray();
    return [h.bodies(await broker.receive("done", { top: Infinity })), failed.map(({ failedQueue }) => failedQueue)];
  },
  [["before", "after"], ["mail"]],
);
