/** Files of the repository that must agree with each other. Needs no browser. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readdirSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import ts from "typescript";
import { cleanCheckout } from "./support/checkout.mjs";
import { read } from "./support/code-blocks.mjs";
import { ROOT } from "./support/paths.mjs";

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

test("each folder of examples/ is listed, and has code and the commands that start it", () => {
  const files = execFileSync("git", ["ls-files", "examples/*/*"], { cwd: ROOT, encoding: "utf8" }).trim().split("\n");
  const folders = Map.groupBy(files, (file) => file.split("/")[1]);
  const listed = [...read("examples/README.md").matchAll(/\]\(([\w-]+)\/README\.md\)/g)].map(([, name]) => name);
  assert.deepEqual(new Set(folders.keys()), new Set(listed));
  for (const [name, own] of folders) {
    const hasCode = own.some((file) => /\.(m?js|tsx?|rs)$/.test(file));
    const readme = read(`examples/${name}/README.md`);
    const hasCommands = readme.includes(`<!-- starts: examples/${name},`) || readme.includes(`\`make ${name}\``);
    assert.ok(hasCode && hasCommands, `examples/${name} does not run. Code to copy belongs in docs/recipes/.`);
  }
});

/** The layers of pkg/src/broker, lowest first. A name stands for a folder and for a loose file: "react" is react/ and react.ts. */
const LAYERS = [
  ["types", "glue"],
  ["util"],
  ["hooks", "wasm"],
  ["body"],
  ["client"],
  ["features"],
  ["broker", "checked", "index", "open"],
  ["add-on", "entries", "outbox", "react", "testing"],
];

const sources = readdirSync(join(ROOT, "pkg/src"), { recursive: true }).filter((path) => /\.tsx?$/.test(path));

/** @type {(path: string) => string} */
const folderOf = (path) => path.split("/")[0];

function layerOf(path) {
  const [, name] = path.split(/[/.]/);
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

/** Beside its own files, what each folder of pkg/src may import: whole folders, or single files. */
const ADD_ON = ["shared/", "broker/index.js", "broker/add-on.js"];
const MAY_IMPORT = {
  shared: [],
  broker: ["shared/"],
  offline: ADD_ON,
  inspector: ADD_ON,
  nats: ADD_ON,
  classic: ["broker/", "offline/"],
};

test("the broker imports no other product, and those import only its public API and its interface for add-ons", () => {
  const forbidden = sources.flatMap((path) => {
    const folder = folderOf(path);
    assert.ok(folder in MAY_IMPORT, `pkg/src/${path} is in no product. Move it into one.`);
    const allowed = [`${folder}/`, ...MAY_IMPORT[folder]];
    return importsOf(path)
      .filter((target) => !allowed.some((start) => target.startsWith(start)))
      .map((target) => `${path} imports ${target}`);
  });
  assert.deepEqual(forbidden, []);
});

test("shared/symbols.ts has every registered symbol of the package", () => {
  const registering = sources.filter((path) => /\bSymbol\s*\.\s*for\b/.test(read(`pkg/src/${path}`)));
  assert.deepEqual(registering, ["shared/symbols.ts"]);
});

test("no file of pkg/src/broker imports from a higher layer", () => {
  assert.ok(sources.some((path) => importsOf(path).length > 0));
  const upward = sources
    .filter((path) => folderOf(path) === "broker")
    .flatMap((path) => {
      const layer = layerOf(path);
      return importsOf(path)
        .filter((target) => folderOf(target) === "broker" && layerOf(target) > layer)
        .map((target) => `${path} imports ${target}`);
    });
  assert.deepEqual(
    upward,
    [],
    `Move what is imported to a lower layer, or the importer to a higher one:\n${upward.join("\n")}`,
  );
});

const moduleOf = (path) => path.replace(/\.\w+$/, "");

test("at least two products need each file of pkg/src/shared", () => {
  const imports = new Map(sources.map((path) => [moduleOf(path), importsOf(path).map(moduleOf)]));
  const needs = ["broker", "offline", "inspector", "nats"].map((product) => {
    const needed = new Set([...imports.keys()].filter((name) => folderOf(name) === product));
    // build.mjs injects it.
    needed.add("shared/timers");
    // The loop also visits the modules that it adds.
    for (const name of needed) {
      for (const next of imports.get(name) ?? []) if (folderOf(next) === "shared") needed.add(next);
    }
    return needed;
  });
  const isShared = (name) => needs.filter((needed) => needed.has(name)).length >= 2;
  assert.deepEqual(
    [...imports.keys()].filter((name) => folderOf(name) === "shared" && !isShared(name)),
    [],
  );
});

/** The groups of modules in pkg/src whose imports lead to each other. Type-only imports count. */
function importCycles() {
  const imports = new Map(sources.map((path) => [moduleOf(path), importsOf(path).map(moduleOf)]));
  const modules = [...imports.keys()].sort();
  const reachable = new Map();
  for (const name of modules) {
    const reached = new Set(imports.get(name));
    // The loop also visits the modules that it adds.
    for (const other of reached) for (const next of imports.get(other) ?? []) reached.add(next);
    reachable.set(name, reached);
  }
  const groupOf = (name) => modules.filter((other) => reachable.get(name).has(other) && reachable.get(other).has(name));
  return [...new Set(modules.map((name) => groupOf(name).join(", ")))].filter((group) => group !== "");
}

/** The types of these modules refer to each other, as a conversation and its verbs do. Add no group. */
const RECURSIVE_TYPES = [
  "broker/client/conversation, broker/client/verbs, broker/client/views",
  "broker/types/activation, broker/types/broker",
  "broker/types/messages, broker/types/pending, broker/types/receiving, broker/types/sending, broker/types/verbs",
];

test("no files of pkg/src import each other, except those with recursive types", () => {
  assert.deepEqual(importCycles(), RECURSIVE_TYPES);
});
