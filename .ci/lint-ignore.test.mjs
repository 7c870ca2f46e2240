// lint-ignore.json lists the files that are older than the linter, and no others.
import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { test } from "node:test";

/** Lower it when a file leaves the list. */
const OLDER_FILES = 384;

const { files } = JSON.parse(readFileSync(new URL("lint-ignore.json", import.meta.url), "utf8"));
const ignored = files.includes.filter((pattern) => pattern.startsWith("!")).map((pattern) => pattern.slice(1));

test("every file on the linter's ignore list exists", () => {
  const missing = ignored.filter((path) => !existsSync(new URL(`../${path}`, import.meta.url)));
  assert.ok(
    missing.length === 0,
    `These files were moved or deleted. Change or remove their paths in .ci/lint-ignore.json: ${missing.join(", ")}`,
  );
});

test("the linter's ignore list has not grown", () => {
  assert.ok(ignored.length <= OLDER_FILES, "New files are linted. Take them out of .ci/lint-ignore.json.");
});
