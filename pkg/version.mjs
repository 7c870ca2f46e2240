// Run by `npm version`: copies the new version to the root's manifest, from which the one in this folder is generated, and to every other file that has it.
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";

const { version } = JSON.parse(readFileSync("package.json", "utf8"));
writeFileSync("../Cargo.toml", readFileSync("../Cargo.toml", "utf8").replace(/^version = .*$/m, `version = "${version}"`));
writeFileSync("../package.json", readFileSync("../package.json", "utf8").replace(/"version": ".*"/, `"version": "${version}"`));

// Cargo would need all crates of these two lock files to update them offline.
const COPIES = ["examples/leptos/Cargo.lock", "tests/fuzz/Cargo.lock", "docs/bundlers.md", "bench/RESULTS.md", "docs/service-worker.md",
  "tests/js/fixtures/sync-classic.js", "tests/js/fixtures/sync-module.js", "docs/forms.md", "docs/recipes/service-workers.md",
  "tests/integrations/fixtures/rendered-site/layout.html"];
const COPY = /(?<="pocket-broker"\nversion = "|pocket-broker-|pocket-broker(?:\/fetch)? \| |\.wasm\?|\.js\?)\d.*?(?="|\.tgz| )/g;
for (const path of COPIES) writeFileSync(`../${path}`, readFileSync(`../${path}`, "utf8").replace(COPY, version));

execFileSync("cargo", ["update", "--workspace", "--offline"], { stdio: "inherit" });
