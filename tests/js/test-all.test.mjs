/** How `make test-all` records parts and continues, in a repository with parts of its own. Needs no browser. */
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { ROOT } from "./support/paths.mjs";

/** Each part fails if FAIL names it, kills the run if KILL does, changes a file if EDIT does, and leaves a test out if OMIT does. */
const PARTS = `
PARTS=(one two three)
BESIDE=\${BESIDE-}
ALONE=three
prepare() { :; }
run_part() {
    [ "\${KILL-}" != "$1" ] || kill -KILL $$ "$(exec sh -c 'echo $PPID')"
    [ "\${EDIT-}" != "$1" ] || echo edited >source.txt
    [ "\${OMIT-}" != "$1" ] || check omit echo "left out: a test"
    [ -z "$BESIDE" ] || [ "$1" != three ] || check alone test -f target/log/test-all/beside/.ci*.status
    check "$1" test "\${FAIL-}" != "$1"
}
`;

function repository(t) {
  const cwd = mkdtempSync(join(tmpdir(), "pocket-broker-parts-"));
  t.after(() => rmSync(cwd, { recursive: true, force: true }));
  const git = (...args) =>
    execFileSync(
      "git",
      ["-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false", ...args],
      { cwd },
    );
  const write = (name, text) => writeFileSync(join(cwd, name), text);
  const commit = () => {
    git("add", "--all");
    git("commit", "--allow-empty", "--message", "A change");
  };
  const run = (env = {}, ...parts) => {
    const { status, stdout, stderr } = spawnSync(".ci/test-all", parts, {
      cwd,
      env: { ...process.env, ...env },
      encoding: "utf8",
    });
    return { status, stdout, stderr, ran: [...stdout.matchAll(/^##### (.+)$/gm)].map(([, part]) => part) };
  };
  for (const file of [".ci/test-all", ".ci/steps", ".ci/beside"]) cpSync(join(ROOT, file), join(cwd, file));
  write(".ci/parts", PARTS);
  write(".gitignore", "target\n");
  git("init", "--quiet");
  commit();
  return { write, commit, run };
}

const outcome = ({ status, ran }) => [status, ran];

test("a run continues with the parts that have not passed on this commit", (t) => {
  const { commit, run } = repository(t);
  assert.deepEqual(run({ KILL: "two" }).ran, ["one", "two"]);
  const failed = run({ FAIL: "two" });
  assert.deepEqual(outcome(failed), [1, ["two", "three"]]);
  assert.match(failed.stdout, /one +passed in .*\n +two +FAILED.*\n +three +passed/);
  assert.deepEqual(outcome(run()), [0, ["two"]]);
  assert.deepEqual(outcome(run()), [0, []]);
  commit();
  assert.deepEqual(outcome(run()), [0, ["one", "two", "three"]]);
});

test("a named part runs alone even if it has passed, and a failure removes its record", (t) => {
  const { run } = repository(t);
  assert.deepEqual(outcome(run({}, "two")), [0, ["two"]]);
  assert.deepEqual(outcome(run({}, "three")), [0, ["three"]]);
  assert.deepEqual(outcome(run({ FAIL: "two" }, "two")), [1, ["two"]]);
  assert.deepEqual(outcome(run()), [0, ["one", "two"]]);
});

test("a part in the background fails or passes like any other, and ends before a part that runs alone", (t) => {
  const { run } = repository(t);
  assert.deepEqual(outcome(run({ BESIDE: "one", FAIL: "one" })), [1, ["two", "three", "one"]]);
  assert.deepEqual(outcome(run({ BESIDE: "one" })), [0, ["one"]]);
});

test("a part that leaves a test out fails, and names the test", (t) => {
  const { status, stdout } = repository(t).run({ OMIT: "two" });
  assert.equal(status, 1);
  assert.match(stdout, /left out: a test\n0 passed, 1 failed.*one +passed.*two +FAILED/s);
});

test("an unknown part runs nothing, and the error lists the parts", (t) => {
  const refused = repository(t).run({}, "one", "four");
  assert.deepEqual(outcome(refused), [2, []]);
  assert.match(refused.stderr, /no part "four".*one two three/);
});

test("a pass with uncommitted changes counts for no commit", (t) => {
  const { write, commit, run } = repository(t);
  assert.deepEqual(outcome(run({ EDIT: "one" }, "one")), [1, ["one"]]);
  for (const _ of [1, 2]) assert.deepEqual(outcome(run()), [0, ["one", "two", "three"]]);
  commit();
  run();
  write("source.txt", "edited again");
  assert.deepEqual(outcome(run({ FAIL: "one" })), [1, ["one", "two", "three"]]);
});
