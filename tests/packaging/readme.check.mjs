// The commands of the READMEs, typed into a shell in a clean clone. The examples have no lock files, so they get each library's latest release.
// Only the ports differ, and the clone starts with this build's wasm, which git.test.mjs compiles from a clone.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, globSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { stripVTControlCharacters } from "node:util";
import { cleanCheckout } from "../js/support/checkout.mjs";
import { blocks, read } from "../js/support/code-blocks.mjs";
import { ROOT } from "../js/support/paths.mjs";
import { ANSWER, open, outputOf } from "./support/browser.mjs";

/** @import { TestContext } from "node:test" */

const clone = cleanCheckout({ after });
cpSync(join(ROOT, "pkg/wasm"), join(clone.folder, "pkg/wasm"), { recursive: true });
// A signal that ends this process does not reach the shells' groups.
const interrupts = [];
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => process.exit(1));
process.once("exit", () => {
  for (const interrupt of interrupts) interrupt();
});
const readmes = clone.run("git ls-files '*README.md' pkg/npm-readme.md").trim().split("\n");

/** @type {(example: string) => string} */
const readmeOf = (example) => read(`examples/${example}/README.md`);

/** @type {(text: string) => string | undefined} */
const startingBlock = (text) => blocks(text).find(({ marker }) => marker.startsWith("starts: "))?.code;

/**
 * A command that a page shows in its text.
 * @type {(page: string, command: string) => string}
 */
function shown(page, command) {
  assert.ok(page.includes(command), `The README no longer shows ${command}`);
  return command;
}

/**
 * Types commands whose last one is a server, and opens the address that it prints. Ctrl-C follows when the test ends.
 * @param {TestContext} t
 * @param {string} folder
 * @param {string} commands
 * @param {{path?: string, allow?: string[]}} [options] `allow`: the errors that the page may log
 */
async function type(t, folder, commands, { path = "", allow = [] } = {}) {
  const inherited = Object.entries(process.env).filter(
    ([name]) => !/^(GIT_|MAKE|NODE_TEST|CARGO_TARGET_DIR)/.test(name),
  );
  const env = { ...Object.fromEntries(inherited), PORT: "0", PYTHONUNBUFFERED: "1" };
  const script = `exec 2>&1\n${commands.replace("http.server", "http.server 0 --bind 127.0.0.1")}`;
  // In a process group of its own, which Ctrl-C reaches as a whole.
  const shell = spawn("bash", ["--norc", "-ec", script], { cwd: join(clone.folder, folder), env, detached: true });
  const closed = once(shell, "close");
  const interrupt = () => shell.exitCode === null && shell.signalCode === null && process.kill(-shell.pid, "SIGINT");
  interrupts.push(interrupt);
  let output = "";
  const printed = new Promise((resolve) => {
    shell.stdout.on("data", (chunk) => {
      output += stripVTControlCharacters(String(chunk));
      const [url] = /http:\/\/(127\.0\.0\.1|localhost):\d+(?=\D)[\w/-]*/.exec(output) ?? [];
      if (url) resolve(url);
    });
  });
  try {
    const url = await Promise.race([printed, closed.then(() => undefined)]);
    assert.ok(url, `${commands} ended:\n${output}`);
    return await open(t, new URL(path, url).href, { allow: ["favicon.ico", ...allow] });
  } finally {
    // After the page has closed, which would log the loss of its server.
    t.after(async () => {
      interrupt();
      await closed;
      clone.run("git clean -dfxq examples");
    });
  }
}

/** @type {(page: import("puppeteer-core").Page, selector: string) => Promise<void>} */
async function sees(page, selector) {
  await page.waitForSelector(selector, { visible: true, timeout: 60_000 }).finally(page.check);
}

/** @type {(example: string) => string} */
const afterBuild = (example) =>
  `${shown(readmeOf(example), "make build")}\ncd examples/${example}\n${startingBlock(readmeOf(example))}`;

// First, because nothing is installed yet.
for (const command of ["make nats", "make nats CREDENTIALS_SECONDS=10"])
  test(command, async (t) => {
    const page = await type(t, ".", shown(readmeOf("nats"), command));
    await sees(page, "#connection[data-state=connected]");
  });

test("make rest-app", async (t) => {
  await sees(await type(t, ".", startingBlock(readmeOf("rest-app"))), "button");
});

for (const [title, commands] of [
  ["make inspections", shown(readmeOf("inspections"), "make inspections")],
  ["examples/inspections by hand", afterBuild("inspections")],
])
  test(title, async (t) => {
    await sees(await type(t, ".", commands, { allow: ["/api/"] }), "input[type=password]");
  });

for (const [title, commands] of [
  ["examples/notes", afterBuild("notes")],
  ["examples/notes, built", afterBuild("notes").replace(/npm run dev +# or: /, "")],
])
  test(title, async (t) => {
    await sees(await type(t, ".", commands), "#signed-out");
  });

test("examples/offline-form", async (t) => {
  const page = await type(t, ".", afterBuild("offline-form"));
  await page.waitForFunction(() => customElements.get("pocket-unsent") !== undefined).finally(page.check);
});

test("examples/rust-app", async (t) => {
  assert.equal(await outputOf(await type(t, "examples/rust-app", startingBlock(readmeOf("rust-app")))), ANSWER);
});

test("examples/rust-and-js", async (t) => {
  const page = await type(t, ".", afterBuild("rust-and-js"), { path: "examples/rust-and-js/" });
  assert.equal(await outputOf(page), `Order 1: ${ANSWER}`);
});

for (const command of ["make demo", "make docs"])
  test(command, async (t) => {
    await sees(await type(t, ".", shown(read("README.md"), command)), "h1");
  });

test("every example's commands are typed here, or by its own test", () => {
  const source = read("tests/packaging/readme.check.mjs");
  const examples = readmes.filter((file) => startingBlock(read(file))).map((file) => file.split("/")[1]);
  const untyped = examples.filter((example) => !source.includes(`("${example}")`));
  assert.deepEqual(untyped, ["http-store", "leptos"]);
});

test("every make command of a README has its target, and its FILES exist", () => {
  const folders = { "test-js": "js/**", "test-packaging": "packaging", "test-integrations": "integrations" };
  const makefile = read("Makefile");
  for (const file of readmes) {
    for (const [command, target, rest] of read(file).matchAll(/(?<=^|`)make ([a-z-]+)([^`#\n]*)/gm)) {
      assert.match(makefile, new RegExp(`^${target}:`, "m"), `${file}: ${command}`);
      const [, several, one] = /FILES=(?:"(.+?)"|(\S+))/.exec(rest) ?? [];
      for (const name of (several ?? one)?.split(" ") ?? [])
        assert.notDeepEqual(globSync(`tests/${folders[target]}/*${name}*.test.mjs`, { cwd: ROOT }), [], command);
    }
  }
});
