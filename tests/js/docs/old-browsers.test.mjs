/** The minimum versions of docs/browsers.md: the build's target, and a page without the newer APIs. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { inFreshPage, packageDirectory } from "../fixtures/harness.mjs";
import { ROOT } from "../support/paths.mjs";

/** Methods that one of those versions lacks, by their owner. */
const NEWER = {
  "String.prototype": ["isWellFormed", "toWellFormed"],
  "Array.prototype": ["findLast", "findLastIndex", "toReversed", "toSorted", "toSpliced"],
  "Set.prototype": ["union", "intersection", "difference", "isSubsetOf"],
  "Uint8Array.prototype": ["toBase64", "toHex"],
  "IDBObjectStore.prototype": ["getAllRecords"],
  Array: ["fromAsync"],
  Object: ["groupBy"],
  Promise: ["withResolvers"],
  Uint8Array: ["fromBase64"],
  URL: ["canParse"],
};

test("the build's target is the first row of the minimum versions", () => {
  const [, chrome, firefox, safari] = /^## Minimum versions$.*?^\|[^|]+\| ([\d.]+) \| ([\d.]+) \| ([\d.]+) \|/ms.exec(
    readFileSync(join(ROOT, "docs/browsers.md"), "utf8"),
  );
  const [, target] = /^const TARGET = (.*);$/m.exec(readFileSync(join(ROOT, "pkg/build.mjs"), "utf8"));
  assert.deepEqual(JSON.parse(target), [`chrome${chrome}`, `firefox${firefox}`, `safari${safari}`]);
});

test("no shipped script calls a newer method outright, or has a lookbehind, which esbuild does not rewrite", () => {
  // The wasm and devalue check for these first.
  const names = Object.values(NEWER)
    .flat()
    .filter((name) => !["getAllRecords", "fromBase64", "toBase64"].includes(name));
  const newer = new RegExp(`\\.(${names.join("|")})\\(|AbortSignal\\.any\\(|\\(\\?<[=!]`, "g");
  for (const file of readdirSync(join(packageDirectory, "dist")).filter((name) => name.endsWith(".js"))) {
    assert.equal(readFileSync(join(packageDirectory, "dist", file), "utf8").match(newer), null, file);
  }
});

inFreshPage(
  "without the newer methods, a body with a Date and a lone surrogate crosses a route",
  async (h, _, { newer }) => {
    for (const [owner, names] of Object.entries(newer)) {
      for (const name of names) delete owner.split(".").reduce((object, key) => object[key], globalThis)[name];
    }
    const openAs = (service) =>
      h.open({
        definitions: { queues: { inbox: {} }, services: { [service]: { queue: "inbox", contracts: ["DEFAULT"] } } },
      });
    const [shop, bank, wire] = [await openAs("Shop"), await openAs("Bank"), h.pair()];
    await shop.route({ service: "Bank", transport: wire.left });
    await bank.route({ service: "Shop", transport: wire.right });
    const body = { at: new Date(1), text: "plain", lone: "\ud800", bytes: new Uint8Array([1, 2]) };
    await (await shop.beginDialog({ from: "Shop", to: "Bank" })).send("DEFAULT", body);
    h.equal(h.bodies(await bank.receive("inbox", { top: Infinity, timeout: 10_000 })), [body]);
  },
  { argument: { newer: NEWER, withoutPackage: true } },
);
