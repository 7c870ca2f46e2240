/** Files under a fixed URL, of which the browser has cached the answer of an earlier deployment. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { allowErrors, packageDirectory, scripts, withPages } from "../../fixtures/harness.mjs";
import { serve } from "../../support/server.mjs";

allowErrors(".wasm");

const current = () => readFileSync(`${packageDirectory}/wasm/pocket_broker_bg.wasm`);
/** The names of some exports and imports differ between builds. */
const renamed = (from, to) => Buffer.from(current().toString("latin1").replace(from, to), "latin1");

const ANSWERS = {
  "a build with other exports": () => [200, "application/wasm", renamed("deleteBroker", "deleteBrokez")],
  "a build with other imports": () => [200, "application/wasm", renamed("__wbg_", "__wbz_")],
  "the site's home page": () => [200, "text/html", "<!doctype html>"],
  "a 404": () => [404, "text/plain", "Not found"],
};

for (const [stale, answerOf] of Object.entries(ANSWERS)) {
  withPages(`if the browser has cached ${stale}, the wasm is fetched once more`, 1, async ([page], t) => {
    let answer = answerOf();
    let requests = 0;
    const server = await serve({
      handle(_, response) {
        const [status, type, body] = answer;
        requests += 1;
        const headers = { "Content-Type": type, "Cache-Control": "max-age=14400", "Access-Control-Allow-Origin": "*" };
        return Boolean(response.writeHead(status, headers).end(body));
      },
    });
    t.after(server.close);
    const url = `${server.url}engine.wasm`;
    await page.run(async (h, pb, url) => void (await h.rejects(pb.init(url), { code: "LoadFailed" })), url);
    assert.equal(requests, 2, "a server with the wrong file is asked twice");

    answer = [200, "application/wasm", current()];
    for (const _ of ["repairs the cache", "uses it"]) {
      await page.reload();
      await page.run(async (h, _, wasm) => h.ok((await h.open({ wasm, storage: "memory" })).instanceId), url);
      assert.equal(requests, 3);
    }
  });
}

withPages("if the engine's script is of another version, offline.fetch loads its spare copy", 1, async ([page], t) => {
  scripts.set("/pkg/dist/fetch-engine.js", 'export function openEngine() { throw new Error("another version"); }');
  t.after(() => scripts.clear());
  await page.run(async (h) => {
    const { offline } = (await import("/fixtures/offline-fetch.mjs")).open();
    h.ok((await offline.broker()).instanceId);
  });
});
