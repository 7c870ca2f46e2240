/** The copies of the version. Needs no browser. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import { read } from "../support/code-blocks.mjs";
import { ROOT } from "../support/paths.mjs";

const { version } = JSON.parse(read("package.json"));

/**
 * Each kind of copy: the files that may have it, as patterns for git, and how it is spelt.
 * @type {[paths: string[], copy: RegExp][]}
 */
const COPIES = [
  [["Cargo.toml", "*Cargo.lock"], /^name = "pocket-broker"\nversion = "(.*)"/gm],
  [["pkg/package-lock.json"], /"name": "pocket-broker",\s+"version": "(.*)"/g],
  [["docs/*.md", "examples/*.md", "tests/js/fixtures/*.js"], /(?:\.wasm|classic\.js)\?(\d[^"]*)"/g],
  [["docs/*.md"], /pocket-broker-(\d\S*)\.tgz/g],
  [["bench/RESULTS.md"], /^\| pocket-broker\S* \| (\d\S*) \|/gm],
];

test("every copy of the version equals that of package.json", () => {
  const stale = COPIES.flatMap(([paths, copy]) => {
    const files = execFileSync("git", ["ls-files", ...paths], { cwd: ROOT, encoding: "utf8" })
      .trim()
      .split("\n");
    const found = files.flatMap((file) => [...read(file).matchAll(copy)].map(([, value]) => ({ file, value })));
    assert.ok(found.length > 0, `No file matches ${copy}. Change or remove that pattern.`);
    return found.filter(({ value }) => value !== version).map(({ file, value }) => `${file} has ${value}`);
  });
  const advice = "Set the version with `npm version` in pkg/. If that misses a file, add the file to pkg/version.mjs.";
  assert.deepEqual(stale, [], `The version is ${version}, but ${stale.join(", ")}. ${advice}`);
});
