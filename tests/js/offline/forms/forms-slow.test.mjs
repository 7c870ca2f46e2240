// How long a form without an answer is waited for, on a test clock.
import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { buildSync } from "../../../../pkg/node_modules/esbuild/lib/main.js";

const entryPoints = [fileURLToPath(new URL("../../../../pkg/src/offline/forms/slow.ts", import.meta.url))];
const [{ text }] = buildSync({ entryPoints, bundle: true, format: "esm", write: false }).outputFiles;
const { awaitAnswer } = await import(`data:text/javascript,${encodeURIComponent(text)}`);

/** Times are in seconds. Requests that begin between the two times of `silent` are lost. */
for (const [name, silent, [answersAt, status], expected] of [
  ["a slow server", [], [280, 200], "200 after 280 s"],
  ["a server that never answers the form", [], [], "unsure after 300 s"],
  ["a server with one thread", [0, 100], [100, 200], "200 after 100 s"],
  ["one lost probe", [5, 10], [100, 200], "200 after 100 s"],
  ["a short stall", [0, 10], [], "retry after 30 s"],
  ["a stall that begins later", [10, 60], [], "retry after 67 s"],
  ["a stall without end", [0, Infinity], [], "retry after 300 s"],
  ["a gateway that gives up", [], [60, 504], "unsure after 60 s"],
  ["a gateway that closes the connection", [], [60], "unsure after 60 s"],
  ["a link that fails", [59, 99], [60], "retry after 65 s"],
  ["a gateway without its server", [], [1, 504], "504 after 1 s"],
]) {
  test(`${name}: ${expected}`, async (t) => {
    let now = 0;
    let result;
    t.mock.timers.enable({ apis: ["setTimeout"] });
    t.mock.method(performance, "now", () => now * 1_000);
    t.mock.method(globalThis, "fetch", async () =>
      now >= silent[0] && now < silent[1] ? new Promise(() => {}) : { status: 200 },
    );
    const answer = new Promise(
      (resolve, reject) => answersAt && setTimeout(status ? resolve : reject, answersAt * 1_000, { status }),
    );
    awaitAnswer({ retryServerErrors: false }, "http://localhost/save", "a=1", answer)
      .catch((error) => ({ status: error[Symbol.for("pocket-broker.reason")] ?? "retry" }))
      .then((ended) => {
        result = `${ended.status} after ${now} s`;
      });
    while (!result && now < 400) {
      now += 1;
      t.mock.timers.tick(1_000);
      await setImmediate();
    }
    assert.equal(result, expected);
  });
}
