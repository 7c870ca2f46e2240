// Writes package.json and README.md in this folder. Git tracks neither, because `wasm-pack build` replaces both.
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";

const SCRIPTS = {
  "build:ts": "tsc -p . && node build.mjs",
  version: "node version.mjs",
  check: "tsc -p . --noEmit",
  // An equal file is left alone, because another `npm pack` may be reading it.
  prepack: `node -e "const fs = require('node:fs'); for (const f of ['CHANGELOG.md', 'LICENSE-APACHE', 'LICENSE-MIT']) if (!fs.existsSync(f) || !fs.readFileSync(f).equals(fs.readFileSync('../' + f))) fs.copyFileSync('../' + f, f)"`,
};

/** @type {(path: string) => URL} */
const here = (path) => new URL(path, import.meta.url);

/** @type {(path: string) => string} */
const read = (path) => readFileSync(here(path), "utf8");

/**
 * Leaves a correct file untouched, so that make rebuilds nothing.
 * @param {string} path
 * @param {string} text
 * @returns {void}
 */
function update(path, text) {
  if (!existsSync(here(path)) || read(path) !== text) writeFileSync(here(path), text);
}

const { private: _private, ...shared } = JSON.parse(read("../package.json"));
// `npm install --save-dev` records the tools in the lock file. If the root's manifest listed them, an install from git would fetch them twice.
const { devDependencies } = JSON.parse(read("package-lock.json")).packages[""];

update("package.json", `${JSON.stringify({ ...shared, scripts: SCRIPTS, devDependencies }, null, 2)}\n`);
update("README.md", read("npm-readme.md"));
// wasm-pack writes one with `*`, which hides new sources from git and all of them from Biome.
rmSync(here(".gitignore"), { force: true });
