// Collects the licence texts of the third-party code that ships inside the package: bundled npm packages, and the crates in the wasm.
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";

const TARGET = "wasm32-unknown-unknown";
const cargo = (...args) => execFileSync("cargo", [...args, "--quiet"], { encoding: "utf8", maxBuffer: 2 ** 26 });

function crates() {
  const linked = cargo("tree", "--target", TARGET, "--edges", "normal,no-proc-macro", "--prefix", "none").split("\n");
  return JSON.parse(cargo("metadata", "--format-version", "1", "--filter-platform", TARGET)).packages
    .filter(({ name, version, source }) => source !== null && linked.includes(`${name} v${version}`))
    .map((crate) => ({ ...crate, folder: dirname(crate.manifest_path) }));
}

function npmPackages(inputs) {
  const folders = new Set(inputs.flatMap((path) => path.match(/^.*node_modules\/(?:@[^/]+\/)?[^/]+/) ?? []));
  return [...folders].sort().map((folder) => ({ ...JSON.parse(readFileSync(join(folder, "package.json"), "utf8")), folder }));
}

function notice({ name, version, license, authors = [], folder }) {
  // The package has a copy of the Apache licence already, whose text names no holder.
  const files = readdirSync(folder).filter((file) => /^(licen[cs]e|notice)/i.test(file) && !/apache/i.test(file));
  const texts = files.map((file) => readFileSync(join(folder, file), "utf8").trim());
  if (texts.length === 0) {
    if (!license.includes("Apache-2.0")) throw new Error(`${name} ships in the package, but ${folder} has no licence file`);
    texts.push(`By ${authors.join(", ") || `the ${name} authors`}. See LICENSE-APACHE.`);
  }
  return `=== ${name} ${version} (${license})\n\n${texts.join("\n\n")}\n`;
}

/** The text of LICENSE-THIRD-PARTY. `inputs` are the paths of the files that were bundled. */
export const thirdPartyLicenses = (inputs) => [...npmPackages(inputs), ...crates()].map(notice).join("\n");
