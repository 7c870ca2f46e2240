// `make publish-check`: what would be uploaded to npm and crates.io. Nothing is uploaded.
import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { homedir } from "node:os";
import { join, resolve } from "node:path";
import { test } from "node:test";
import { gunzipSync } from "node:zlib";
import { ROOT } from "../js/support/paths.mjs";
import { filesIn, packed, run } from "./support/project.mjs";

const { folder, root, tarball } = await packed();
// latin1 keeps every byte, so the wasm can be searched like text.
const read = (...path) => readFileSync(join(...path), "latin1");
const lines = async (command) => (await run(ROOT, command)).stdout.trim().split("\n");
const manifest = JSON.parse(read(root, "package.json"));
const npmFiles = await filesIn(root);
const crateFiles = await lines("cargo package --list --locked --allow-dirty");
const IN_BOTH = ["CHANGELOG.md", "LICENSE-APACHE", "LICENSE-MIT", "README.md"];

test("npm: the tarball holds the entries, their declarations and the documents, and nothing else", () => {
  const targets = (value) => (typeof value === "string" ? [value.slice(2)] : Object.values(value).flatMap(targets));
  const isNoDeclaration = (file) => !/^dist\/.*\.d\.ts$/.test(file);
  const imported = ["shared.js", "vite.js", "by-bundler/package.json", "fetch-core.js", "fetch-engine.js", "fetch-spare.js", "fetch-vite.js", "fetch-by-bundler/package.json"];
  const expected = new Set([...IN_BOTH, "LICENSE-THIRD-PARTY", ...imported.map((file) => `dist/${file}`), ...targets(manifest.exports)]);
  assert.deepEqual(npmFiles.filter(isNoDeclaration), [...expected].filter(isNoDeclaration).sort());
});

test("cargo: the crate holds the tracked sources and the documents, and nothing else", async () => {
  const generated = [".cargo_vcs_info.json", "Cargo.toml.orig"];
  const expected = [...IN_BOTH, "Cargo.lock", "Cargo.toml", ...await lines("git ls-files src")];
  assert.deepEqual(crateFiles.filter((file) => !generated.includes(file)).sort(), expected.sort());
});

test("no file holds a source map or a path of this machine", () => {
  const leaks = ["sourceMappingURL", "sourcesContent", join(ROOT, "src"), join(ROOT, "pkg"), `${homedir()}/.`, "/.cargo/", "/.rustup/"];
  const files = [...npmFiles.map((file) => join(root, file)), ...crateFiles.map((file) => join(ROOT, file)).filter(existsSync)];
  for (const file of files) assert.deepEqual(leaks.filter((leak) => read(file).includes(leak)), [], file);
});

test("the wasm has no debug sections, and ./inline embeds the same bytes", async () => {
  const wasm = readFileSync(join(root, manifest.exports["./wasm"]));
  const module = await WebAssembly.compile(wasm);
  for (const name of ["name", "producers", ".debug_info"]) assert.deepEqual(WebAssembly.Module.customSections(module, name), [], name);
  assert.ok(gunzipSync(Buffer.from(read(root, "dist/inline.js").match(/H4sI[^"]+/)[0], "base64")).equals(wasm));
});

test("both have the same licence, and all bundled code is under a permissive one", () => {
  assert.ok(read(ROOT, "Cargo.toml").includes(`\nlicense = "${manifest.license}"\n`));
  const notices = [...read(root, "LICENSE-THIRD-PARTY").matchAll(/^=== (\S+) \S+ \((.*)\)$/gm)];
  for (const name of ["devalue", "wasm-bindgen"]) assert.ok(notices.some((notice) => notice[1] === name), `${name} is listed`);
  const permissive = /\b(MIT|ISC|Apache-2\.0|BSD-[23]-Clause|Unicode-3\.0)\b/;
  for (const [line, , license] of notices) for (const term of license.split(" AND ")) assert.match(term, permissive, line);
});

test("the crate has the version of pkg/package.json, and the changelog has a section for it", () => {
  assert.equal(read(ROOT, "Cargo.toml").match(/^version = "(.*)"$/m)[1], manifest.version, "change versions with `npm version` in pkg/");
  assert.equal(JSON.parse(read(ROOT, "pkg/package-lock.json")).version, manifest.version);
  const sections = [...read(root, "CHANGELOG.md").matchAll(/^## \[(.*?)\]/gm)].map(([, name]) => name);
  // Before the first release there is only "Unreleased".
  if (sections.join() !== "Unreleased") assert.equal(sections.find((name) => name !== "Unreleased"), manifest.version);
});

test("publint has no error or warning", () => run(root, `publint run "${tarball}" --strict`));

test("arethetypeswrong resolves the types of every entry", () =>
  run(root, `attw "${tarball}" --profile esm-only --exclude-entrypoints wasm --no-definitely-typed`));

// Without --force, npm refuses a version that is already published, as it is between releases.
test("npm publish --dry-run", () => run(root, `npm publish "${tarball}" --dry-run --force`));

// Cargo's own verification would overwrite the library that the other steps built. The next test stands in for it.
test("cargo publish --dry-run", () => run(ROOT, "cargo publish --dry-run --no-verify --locked --allow-dirty --registry crates-io"));

test("the packaged crate compiles outside the repository, and documents for the default target of docs.rs", async () => {
  const target = resolve(ROOT, process.env.CARGO_TARGET_DIR ?? "target");
  const crate = `pocket-broker-${manifest.version}`;
  const [, platform] = read(ROOT, "Cargo.toml").match(/^\[package\.metadata\.docs\.rs\]\ntargets = \["(.*?)"/m);
  await run(ROOT, `cargo package --no-verify --locked --allow-dirty && tar -xzf "${target}/package/${crate}.crate" -C "${folder}"`);
  for (const command of ["check", "doc --no-deps"]) {
    await run(join(folder, crate), `CARGO_INCREMENTAL=0 RUSTDOCFLAGS=-Dwarnings cargo ${command} --target ${platform} --target-dir "${target}"`);
  }
  assert.ok(existsSync(join(target, platform, "doc/pocket_broker/client/struct.Client.html")));
});
