// Run by `npm version`: the version is set in package.json, and the crate and the manifest for installs from git follow it.
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";

const { version } = JSON.parse(readFileSync("package.json", "utf8"));
writeFileSync("../Cargo.toml", readFileSync("../Cargo.toml", "utf8").replace(/^version = .*$/m, `version = "${version}"`));
writeFileSync("../package.json", readFileSync("../package.json", "utf8").replace(/"version": ".*"/, `"version": "${version}"`));
execFileSync("cargo", ["update", "--workspace", "--offline"], { stdio: "inherit" });
