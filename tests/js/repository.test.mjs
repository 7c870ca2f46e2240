/** Files of the repository that must agree with each other. Needs no browser. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { read } from "./support/code-blocks.mjs";
import { SLOW } from "./support/suites.mjs";

const readJson = (path) => JSON.parse(read(path));

test("the manifest for installs from git describes the same package as pkg/package.json", () => {
  const describe = ({ private: _private, scripts: _scripts, devDependencies: _tools, ...rest }) => rest;
  assert.deepEqual(describe(readJson("package.json")), describe(readJson("pkg/package.json")));
});

test("the docs mark a cited test with † exactly if `make test` leaves it out", () => {
  const citations = [...(read("docs/guarantees.md") + read("docs/security.md")).matchAll(/\[“?([^[\]]+?)”?\]\(\.\.\/(tests\/js\/.+?)\)( †)?/g)];
  const isLeftOut = (title, file) => file.includes("/torture/")
    || SLOW.some((name) => file.endsWith(`/${name}.test.mjs`))
    || read(file).split("\n").some((line) => line.includes(title) && line.includes("onlyInTestAll"));
  assert.ok(citations.length > 0);
  const wrong = citations.filter(([, title, file, mark]) => isLeftOut(title, file) !== Boolean(mark)).map(([link]) => link);
  assert.deepEqual(wrong, [], `Add or remove the † after these links in docs/guarantees.md or docs/security.md:\n${wrong.join("\n")}`);
});
