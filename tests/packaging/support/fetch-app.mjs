// What every build of fixtures/fetch has to do.
import assert from "node:assert/strict";
import { gzipSync } from "node:zlib";
import { NETWORK_ERRORS, untilUnsent } from "../../js/fixtures/fetch-site.mjs";
import { open } from "./browser.mjs";

/** No minifier renames the imports of the wasm. */
export const isEngineScript = ({ path, bytes }) => !path.endsWith(".wasm") && bytes.includes("__wbindgen");

export async function openApp(t, url) {
  const page = await open(t, url, { allow: [...NETWORK_ERRORS, "/api/notes"] });
  await page.waitForFunction("Boolean(globalThis.save)").finally(page.check);
  return page;
}

/** `engine` is "lazy" if its script is downloaded on demand, and "embedded" if the page's script has both that and the wasm. */
export async function assertSavesOnline(t, site, page, engine) {
  assert.equal(await page.evaluate('save("online")'), 201);
  assert.equal(await page.evaluate("offline.flush()"), 0);
  t.diagnostic(
    `${site.downloads.reduce((sum, { bytes }) => sum + gzipSync(bytes).length, 0)} bytes with gzip before the first save`,
  );
  assert.equal(site.downloads.some(isEngineScript), engine !== "lazy");
  assert.deepEqual(
    site.downloads.map(({ path }) => path).filter((path) => path.endsWith(".wasm")),
    [],
  );
  await page.close();
}

/** Cuts the network when the page's first write reaches the server, which drops it. */
export async function assertSurvivesCut(site, page, engine) {
  const { answer, network, writes, accepted } = site;
  writes.length = accepted.length = 0;
  site.answer = network.cut;
  assert.equal(await page.evaluate('save("milk")'), "queued");
  if (engine !== "embedded") {
    await untilUnsent(page, ([row]) => /engine can't load/.test(row?.lastError));
    // The browser now remembers the failure of the chunk. This adds that of the spare script.
    assert.equal(await page.evaluate("offline.broker().catch((error) => error.code)"), "LoadFailed");
  }
  site.answer = answer;
  await network.restore();
  await assertArrivesOnce(site, page);
  // An early attempt may have sent it, so this shows that the engine loads too.
  const { result } = await page.evaluate(
    async (id) => (await globalThis.offline.broker()).outcome("requests", id),
    writes[0].key,
  );
  assert.equal(result.status, 201);
}

export async function assertArrivesOnce(site, page) {
  // A reload would reject this.
  await untilUnsent(page, (rows) => rows.length === 0).finally(page.check);
  assert.deepEqual(
    site.accepted.map(({ body, key }) => [body, key]),
    [["milk", site.writes[0].key]],
  );
}
