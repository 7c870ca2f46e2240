/** How the tests find browsers and tools on a contributor's machine. Needs no browser. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { ROOT } from "./support/paths.mjs";
import { findProgram } from "./support/programs.mjs";
import { runnableOf } from "./support/suites.mjs";

/** A folder with these shell scripts. */
function folderWith(t, scripts) {
  const folder = mkdtempSync(join(tmpdir(), "pocket-broker-programs-"));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  for (const [name, script] of Object.entries(scripts)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  }
  return folder;
}

test("a browser is found on PATH under a usual name, or by the name or path in its variable", (t) => {
  const folder = folderWith(t, { "google-chrome": "", "my chrome": "" });
  const { env } = process;
  t.after(() => Object.assign(process, { env }));
  const find = (CHROMIUM) => {
    process.env = { PATH: folder, CHROMIUM };
    return findProgram("chromium");
  };
  assert.equal(find(""), join(folder, "google-chrome"));
  assert.equal(find("my chrome"), join(folder, "my chrome"));
  assert.equal(find(join(folder, "my chrome")), join(folder, "my chrome"));
  assert.throws(() => find(folder), /CHROMIUM is ".*", which is not an executable file/);
});

test("files whose browser or server is missing are left out and named", () => {
  const files = ["broker/api/send.test.mjs", "nats/nats.test.mjs"];
  const suites = ["chromium", "firefox"].map((browser) => ({ browser, files }));
  assert.deepEqual(
    runnableOf(suites, (program) => program === "firefox"),
    {
      runnable: [{ browser: "firefox", files: ["broker/api/send.test.mjs"] }],
      omitted: [
        "tests/js with chromium, which is not installed: send, nats",
        "tests/js with nats, which is not installed: nats",
      ],
    },
  );
  assert.deepEqual(
    runnableOf(suites, () => true),
    { runnable: suites, omitted: [] },
  );
  assert.throws(() => runnableOf(suites, () => false), /No test can run.*chromium, firefox/);
});

test("if the user has another version of wasm-bindgen, ours is installed into a folder of its own", (t) => {
  const home = folderWith(t, {
    "bin/cargo": 'echo "$@" >"$CARGO_HOME/call"',
    "bin/wasm-bindgen": "echo wasm-bindgen 0.2.1",
    "bin/wasm-bindgen-test-runner": "",
  });
  const { status } = spawnSync(join(ROOT, ".ci/tools"), ["wasm-bindgen"], {
    env: { ...process.env, CARGO_HOME: home },
  });
  assert.equal(status, 0);
  assert.ok(readFileSync(join(home, "call"), "utf8").includes(`--root ${home}/pocket-broker wasm-bindgen-cli`));
});

test("Cargo's error about a tool's lock file is shown only if the install fails without it too", (t) => {
  const install = (secondStatus) => {
    const home = folderWith(t, {
      // The last argument is a version, whose source Cargo unpacks, or the path of a crate.
      "bin/cargo": `for last; do :; done
        if [ -f "$last/Cargo.toml" ] && [ ! -f "$last/Cargo.lock" ]; then exit ${secondStatus}; fi
        crate=$CARGO_HOME/registry/src/index/wasm-bindgen-cli-$last
        mkdir -p "$crate" && touch "$crate/Cargo.toml" "$crate/Cargo.lock"
        echo LOCK-ERROR >&2; exit 101`,
      "bin/wasm-bindgen": "echo wasm-bindgen 0.2.1",
    });
    const { status, stderr } = spawnSync(join(ROOT, ".ci/tools"), ["wasm-bindgen"], {
      env: { ...process.env, CARGO_HOME: home },
    });
    return { status, showsError: stderr.includes("LOCK-ERROR") };
  };
  assert.deepEqual(install(0), { status: 0, showsError: false });
  assert.deepEqual(install(101), { status: 1, showsError: true });
});
