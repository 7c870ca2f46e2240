/** Files of the repository that must agree with each other. Needs no browser. */
import assert from "node:assert/strict";
import { readdirSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import ts from "typescript";
import { cleanCheckout } from "./support/checkout.mjs";
import { read } from "./support/code-blocks.mjs";
import { ROOT } from "./support/paths.mjs";
import { SLOW } from "./support/suites.mjs";

const readJson = (path) => JSON.parse(read(path));

test("the manifest for installs from git describes the same package as pkg/package.json", () => {
  const describe = ({ private: _private, scripts: _scripts, devDependencies: _tools, ...rest }) => rest;
  assert.deepEqual(describe(readJson("package.json")), describe(readJson("pkg/package.json")));
});

// tests/packaging/wasm-pack.check.mjs does this with the real wasm-pack and the whole build.
test("git tracks no file that wasm-pack writes, and `make build` restores the manifest and the README once", (t) => {
  const { folder, run } = cleanCheckout(t);
  const build = "make build --assume-old=pkg/dist/index.js";
  run(`
    cd pkg
    printf '*' >.gitignore
    echo '{ "name": "pocket-broker", "main": "pocket_broker.js" }' >package.json
    cp ../README.md ../LICENSE-* .
    touch pocket_broker{.js,.d.ts,_bg.js,_bg.wasm,_bg.wasm.d.ts}
  `);
  assert.equal(run("git status --porcelain"), "");

  run(build);
  assert.equal(run("cat pkg/package.json"), read("pkg/package.json"));
  assert.equal(JSON.parse(run("cat pkg/package.json")).private, undefined);
  assert.equal(run("cat pkg/README.md"), read("pkg/npm-readme.md"));
  assert.equal(run("touch pkg/src/new.ts; git status --porcelain"), "?? pkg/src/new.ts\n");

  const { mtimeMs } = statSync(join(folder, "pkg/package.json"));
  run(build);
  assert.equal(statSync(join(folder, "pkg/package.json")).mtimeMs, mtimeMs);
});

test("webdriver.json leaves it to each driver to find its browser", () => {
  for (const [name, { binary }] of Object.entries(readJson("webdriver.json"))) assert.equal(binary, undefined, name);
});

/** Whether a call in `node` registers a test with this in its title, and that `make test` always skips. */
function isSkipped(node, title) {
  const [first, ...others] = ts.isCallExpression(node) ? node.arguments : [];
  const skips = (argument) =>
    ts.isObjectLiteralExpression(argument) && argument.getText().includes("skip: onlyInTestAll");
  if (others.some(skips) && first.getText().includes(title)) return true;
  return ts.forEachChild(node, (child) => isSkipped(child, title)) ?? false;
}

test("the docs mark a cited test with † exactly if `make test` leaves it out", () => {
  const citations = [
    ...(read("docs/guarantees.md") + read("docs/security.md")).matchAll(
      /\[“?([^[\]]+?)”?\]\(\.\.\/(tests\/js\/.+?)\)( †)?/g,
    ),
  ];
  const isLeftOut = (title, file) =>
    file.includes("/torture/") ||
    SLOW.some((name) => file.endsWith(`/${name}.test.mjs`)) ||
    isSkipped(ts.createSourceFile(file, read(file), ts.ScriptTarget.Latest, true), title);
  assert.ok(citations.length > 0);
  const wrong = citations
    .filter(([, title, file, mark]) => isLeftOut(title, file) !== Boolean(mark))
    .map(([link]) => link);
  assert.deepEqual(
    wrong,
    [],
    `Add or remove the † after these links in docs/guarantees.md or docs/security.md:\n${wrong.join("\n")}`,
  );
});

/** The layers of pkg/src, lowest first. A name stands for a folder and for a loose file: "http" is http/ and http.ts. */
const LAYERS = [
  ["types", "glue"],
  ["util"],
  ["wasm"],
  ["body"],
  ["client"],
  ["features"],
  ["broker", "checked", "index", "open"],
  [
    "classic",
    "entries",
    "fetch",
    "forms",
    "http",
    "inspector",
    "nats",
    "outbox",
    "react",
    "service-worker",
    "site",
    "testing",
    "unsent",
  ],
];
const MAX_LOOSE_FILES = 15;

const sources = readdirSync(join(ROOT, "pkg/src"), { recursive: true }).filter((path) => /\.tsx?$/.test(path));

function layerOf(path) {
  const [name] = path.split(/[/.]/);
  const layer = LAYERS.findIndex((names) => names.includes(name));
  assert.ok(layer >= 0, `pkg/src/${path} is in no layer. Move it into one, or add "${name}" to LAYERS.`);
  return layer;
}

/** The files of pkg/src that a file imports, type-only and dynamic imports included. */
function importsOf(path) {
  return ts
    .preProcessFile(read(`pkg/src/${path}`))
    .importedFiles.filter(({ fileName }) => fileName.startsWith("."))
    .map(({ fileName }) => join(dirname(path), fileName))
    .filter((target) => !target.startsWith("../"));
}

test("no file of pkg/src imports from a higher layer", () => {
  assert.ok(sources.some((path) => importsOf(path).length > 0));
  const upward = sources.flatMap((path) => {
    const layer = layerOf(path);
    return importsOf(path)
      .filter((target) => layerOf(target) > layer)
      .map((target) => `${path} imports ${target}`);
  });
  assert.deepEqual(
    upward,
    [],
    `Move what is imported to a lower layer, or the importer to a higher one:\n${upward.join("\n")}`,
  );
});

test(`pkg/src has at most ${MAX_LOOSE_FILES} loose files`, () => {
  const loose = readdirSync(join(ROOT, "pkg/src"), { withFileTypes: true }).filter((entry) => entry.isFile());
  assert.ok(
    loose.length <= MAX_LOOSE_FILES,
    `pkg/src has ${loose.length} loose files. Move new ones into the folder of their layer.`,
  );
});
