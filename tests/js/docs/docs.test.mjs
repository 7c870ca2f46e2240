/** Every code block of the documentation is run here, or is an excerpt of a file that another test runs. PAGE=text picks pages. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdir, mkdtemp, rm, symlink, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { promisify } from "node:util";
import MarkdownIt from "markdown-it";
import { errorsPage } from "../../../site/errors.mjs";
import { launch } from "../support/browsers.mjs";
import { blocks, pages, plan, read, statedOutput } from "../support/code-blocks.mjs";
import { runExample } from "../support/example.mjs";
import { ROOT } from "../support/paths.mjs";
import { onlyInTestAll } from "../support/quick.mjs";

let browser;
before(async () => { browser = await launch(process.env.BROWSER || "chromium"); });
after(() => browser?.close());

async function check(code) {
  const stated = statedOutput(code);
  assert.deepEqual(await runExample(browser, code, stated.length), stated);
}

/** Runs commands in an empty project beside the repository; afterwards the package must be importable there. */
async function install(commands) {
  const folder = await mkdtemp(join(tmpdir(), "pocket-broker-docs-"));
  try {
    const cwd = join(folder, "app");
    await mkdir(cwd);
    await writeFile(join(cwd, "package.json"), "{}");
    await symlink(ROOT, join(folder, "pocket-broker"));
    const script = [...commands, `node --input-type=module -e 'import { openBroker } from "pocket-broker"'`].join("\n");
    await promisify(execFile)("bash", ["-ec", script], { cwd, env: { ...process.env, npm_config_audit: "false" } });
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

/** Where messages fail on purpose, the test listens, so that they are not logged as errors. */
const isFailing = (page) => read(page).includes("<!-- messages fail on purpose -->");
const listening = (code) => code.replace(/^const broker = await openBroker\(.*\);$/m, '$&\nbroker.addEventListener("message-failed", () => {});');

for (const page of pages().filter((path) => path.includes(process.env.PAGE ?? ""))) {
  if (blocks(read(page)).length === 0) continue;
  const { programs, shell, problems } = plan(read(page));
  test(`${page}: every block is accounted for`, () => assert.deepEqual(problems, []));
  const options = { skip: page !== "README.md" && onlyInTestAll };
  for (const { line, code } of programs) test(`${page}:${line} runs and prints what it states`, options, () => check(isFailing(page) ? listening(code) : code));
  if (shell.length > 0) test(`${page}: its commands install the package`, options, () => install(shell));
}

test("the errors page is what `node site/errors.mjs` generates", () => assert.equal(read("docs/errors.md"), errorsPage()));

/** Rows of the fault tables that cite no test, and citations that are not part of a test's title. */
function unproven(page, folder) {
  const citations = (text) => [...text.matchAll(/\[“?([^[\]]+?)”?\]\(([^)]+\.(?:mjs|rs))\)/g)]
    .map(([link, words, path]) => [link, words, join(folder, path)])
    .filter(([, , file]) => file.startsWith("tests/"));
  const titles = (file) => (file.endsWith(".rs")
    ? [...read(file).matchAll(/(?<!#\[ignore.*\s+)^(?:async_test! \{ )?(?:async )?fn (\w+)\(/gm)].map(([, name]) => name.replaceAll("_", " "))
    : [...read(file).matchAll(/^(?:\w+|(?: +|for .*)(?:test|(?:in|on|with)[A-Z]\w+))\(\s*(["'`])(.+?)(?<!\\)\1,/gm)].map(([, , title]) => title));
  const rows = [...page.matchAll(/\| Test \|\n.+\n((?:\|.+\n)+)/g)].flatMap(([, table]) => table.trim().split("\n"));
  assert.ok(rows.length > 0);
  return [
    ...rows.filter((row) => citations(row).length === 0),
    ...citations(page).filter(([, words, file]) => !titles(file).some((title) => title.includes(words))).map(([link]) => link),
  ];
}

test("every guarantee and defence names a test that exists", () => {
  assert.deepEqual(unproven(read("tests/guarantees.md"), "tests"), []);
  assert.deepEqual(unproven(read("SECURITY.md"), "."), []);
  for (const cell of ["none", "[“in the file, but no title”](../tests/js/docs/docs.test.mjs)", "[“renamed”](../tests/simulation/main.rs)"]) {
    assert.equal(unproven(`| Fault | Test |\n|---|---|\n| Any | ${cell} |\n`, "docs").length, 1, cell);
  }
});

/** The targets of a page's links into tests/ that are neither test files nor pages. */
function linksToTestScaffolding(text) {
  const links = new MarkdownIt({ html: true }).render(text).matchAll(/href="(?:\.{0,2}\/)*(tests\b[^"#]*)/g);
  const isTest = (path) => /\.(test\.mjs|rs|md)$|\/torture\/run\.mjs$/.test(path) && !/\/(fixtures|support)\b/.test(path);
  return [...links].map(([, path]) => path).filter((path) => !isTest(path));
}

test("the manual links into tests/ only to test files and pages", () => {
  const found = pages().filter((page) => page.startsWith("docs/") || page === "README.md").flatMap((page) => linksToTestScaffolding(read(page)).map((path) => `${page}: ${path}`));
  assert.ok(found.length === 0, `Put this code on the page, in docs/recipes/ or in examples/:\n${found.join("\n")}`);
  for (const link of ["[a](../../tests/js/fixtures/a.test.mjs)", "[a]\n\n[a]: tests/js/support/a.mjs", "[a](../tests)"]) {
    assert.equal(linksToTestScaffolding(link).length, 1, link);
  }
});

test("a block that nothing runs is noticed, and so is an excerpt that has drifted", () => {
  const file = "tests/js/fixtures/sync-push.js";
  const excerpt = (marker, code) => `<!-- from: ${marker} -->\n~~~js\n${code}\n~~~`;
  for (const [page, problem] of [
    ["~~~html\n<p>\n~~~", /no test runs/],
    ["    indented()", /no test runs/],
    ["- item\n\n  ~~~sh\n  make nothing\n  ~~~", /no test runs/],
    ["<!-- skip -->\n~~~js\n1\n~~~", /no test runs/],
    [excerpt(`${file}, run by: tests/js/offline/service-worker/service-worker.test.mjs`, "other()"), /differs/],
    [excerpt(`${file}, run by: tests/js/broker/api/send.test.mjs`, read(file)), /does not mention/],
    [excerpt(file, read(file)), /is not a test/],
    ["<!-- starts: examples/notes, run by: tests/packaging/rust.test.mjs -->\n~~~sh\nnpm start\n~~~", /does not mention/],
  ]) assert.match(plan(page).problems.join(), problem, page);
});

test("wrong output, unstated output and an exception are noticed", async () => {
  await assert.rejects(check("console.log(1); // → 2"), assert.AssertionError);
  await assert.rejects(check("console.log(1);"), assert.AssertionError);
  await assert.rejects(check('throw new Error("broken");'), /broken/);
});
