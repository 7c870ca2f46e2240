// Run by `npm version`: copies the new version to the crate and to the root's manifest, from which the one in this folder is generated.
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";

const { version } = JSON.parse(readFileSync("package.json", "utf8"));
writeFileSync("../Cargo.toml", readFileSync("../Cargo.toml", "utf8").replace(/^version = .*$/m, `version = "${version}"`));
writeFileSync("../package.json", readFileSync("../package.json", "utf8").replace(/"version": ".*"/, `"version": "${version}"`));
execFileSync("cargo", ["update", "--workspace", "--offline"], { stdio: "inherit" });
