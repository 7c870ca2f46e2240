/** How `make soak` spends its time and reports, with a stand-in for make. Needs no browser. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempDisposableSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { ROOT } from "./support/paths.mjs";

/** Runs a soak in which the target `failing` fails. `calls` has the arguments of each make. */
function soak(minutes, failing = "") {
  using folder = mkdtempDisposableSync(join(tmpdir(), "pocket-broker-soak-"));
  const cwd = folder.path;
  writeFileSync(join(cwd, "calls"), "");
  writeFileSync(join(cwd, "make"), `#!/bin/sh\necho "$*" >>calls\necho "output of $1"\n[ "$1" != "${failing}" ]`, {
    mode: 0o755,
  });
  const env = { ...process.env, PATH: `${cwd}:${process.env.PATH}` };
  const result = spawnSync(process.execPath, [join(ROOT, ".ci/soak.mjs"), minutes], { cwd, env, encoding: "utf8" });
  return { ...result, calls: readFileSync(join(cwd, "calls"), "utf8").split("\n").slice(0, -1) };
}

test("a failure shows its output and its command, and each run has fresh seeds", () => {
  const [failed, passed] = [soak("0.005", "simulate-rust"), soak("0.005")];
  assert.deepEqual([failed.status, passed.status], [1, 0]);
  assert.ok(failed.stdout.includes("output of simulate-rust"));
  assert.ok(failed.stdout.includes(`To repeat it: make ${failed.calls[0]}\n`));
  assert.ok(passed.stdout.endsWith(`\n${passed.calls.length} passed, 0 failed\n`));
  assert.notEqual(failed.calls[0], passed.calls[0]);
});

test("a time that is no number of minutes runs nothing", () => {
  for (const minutes of ["", "0", "2h"]) {
    const { status, stderr, calls } = soak(minutes);
    assert.deepEqual([status, calls], [2, []]);
    assert.ok(stderr.includes(`"${minutes}"`));
  }
});
