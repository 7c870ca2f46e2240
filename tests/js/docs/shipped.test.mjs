/** What SECURITY.md says about the shipped files and their dependencies. Needs no browser. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import ts from "typescript";
import { packedPackage } from "../support/packed.mjs";
import { ROOT } from "../support/paths.mjs";

const packed = await packedPackage();
const read = (...path) => readFileSync(join(...path), "utf8");
const scriptsIn = (...path) => readdirSync(join(...path), { recursive: true }).filter((file) => /\.(m?js|tsx?)$/.test(file) && !file.endsWith(".d.ts")).map((file) => join(...path, file));

const EVAL = ["eval", "Function", "importScripts"];
const HTML = ["innerHTML", "outerHTML", "insertAdjacentHTML", "setHTMLUnsafe", "createContextualFragment", "DOMParser", "srcdoc", "dangerouslySetInnerHTML"];

/** Which of `names` the code uses. Parsed, because texts and comments may mention them. */
function uses(names, file, code = read(file)) {
  const found = [];
  const visit = (node) => {
    const name = ts.isElementAccessExpression(node) ? node.argumentExpression.text : ts.isIdentifier(node) && node.text;
    if (names.includes(name)) found.push(name);
    ts.forEachChild(node, visit);
  };
  visit(ts.createSourceFile(file, code, ts.ScriptTarget.Latest));
  return found;
}

function assertUnused(names, files) {
  assert.ok(files.length > 0);
  for (const file of files) assert.deepEqual(uses(names, file), [], file);
}

test("the scan finds indirect uses, and ignores texts", () => {
  assert.deepEqual(uses(EVAL, "a.js", `(0, eval)(a); new Function(a); self["eval"](a); log("eval") // eval`), ["eval", "Function", "eval"]);
  assert.deepEqual(uses(HTML, "a.tsx", "assign(a, { innerHTML }); <p dangerouslySetInnerHTML={a} />"), ["innerHTML", "dangerouslySetInnerHTML"]);
});

test("no shipped file or demo script uses eval or Function", () => assertUnused(EVAL, [...scriptsIn(packed, "dist"), ...scriptsIn(ROOT, "www")]));

// The sources, because the bundled Preact has the code behind dangerouslySetInnerHTML.
test("neither the package nor the demo parses text as HTML", () => assertUnused(HTML, [...scriptsIn(ROOT, "pkg/src"), ...scriptsIn(ROOT, "www")]));

test("installing the package installs nothing else and runs no script", () => {
  const { dependencies, optionalDependencies, peerDependencies, peerDependenciesMeta, scripts } = JSON.parse(read(packed, "package.json"));
  assert.deepEqual({ ...dependencies, ...optionalDependencies }, {});
  assert.deepEqual(Object.keys(peerDependencies).filter((name) => !peerDependenciesMeta[name]?.optional), []);
  assert.deepEqual(Object.keys(scripts).filter((name) => name.endsWith("install")), []);
});

test("every npm dependency is pinned by version and hash", () => {
  const locks = execFileSync("git", ["ls-files", "*package-lock.json"], { cwd: ROOT, encoding: "utf8" }).trim().split("\n");
  assert.ok(locks.includes("pkg/package-lock.json"));
  for (const lock of locks) {
    const loose = Object.entries(JSON.parse(read(ROOT, lock)).packages).filter(([path, { version, integrity }]) => path !== "" && !(version && integrity?.startsWith("sha512-")));
    assert.deepEqual(loose.map(([path]) => path), [], lock);
  }
});
