// An application's own unit tests: the installed package in Vitest and in plain Node, with no configuration.
import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { plan, read, statedOutput } from "../js/support/code-blocks.mjs";
import { project, run } from "./support/project.mjs";

/** What happy-dom prints when Vitest closes its window after each file. */
const CLOSING = "Scripts may close only the windows that were opened by them.\n";

const folder = await project("fixtures/unit");
const [{ code }] = plan(read("docs/testing.md")).programs;
await writeFile(join(folder, "example.js"), code);
await writeFile(
  join(folder, "example.test.js"),
  `
  import { format } from "node:util";
  import { expect, test, vi } from "vitest";
  test("the example of docs/testing.md", async () => {
    const log = vi.spyOn(console, "log").mockImplementation(() => {});
    await import("./example.js");
    expect(log.mock.calls.map((values) => format(...values))).toEqual(${JSON.stringify(statedOutput(code))});
  });`,
);

test("Node.js runs the example of docs/testing.md, and exits", async () => {
  assert.deepEqual((await run(folder, "node example.js")).stdout.trim().split("\n"), statedOutput(code));
});

for (const environment of ["node", "jsdom", "happy-dom"]) {
  for (const [entry, files] of [
    ["main", "example.test.js outbox.test.js replay.test.js broker.test.js"],
    ["inline", "broker.test.js"],
  ]) {
    test(`Vitest, ${environment}, ${entry} entry: in memory and with fake-indexeddb`, async () => {
      const { stdout, stderr } = await run(
        folder,
        `NO_COLOR=1 ENTRY=${entry} vitest run --environment ${environment} ${files}`,
      );
      const count = files.split(" ").length;
      assert.match(stdout, new RegExp(`Test Files +${count} passed`));
      assert.equal(stderr, environment === "happy-dom" ? CLOSING.repeat(count) : "");
    });
  }
}

test("Vitest, happy-dom in a VM, which hides MessageChannel: fake timers", async () => {
  assert.match(
    (
      await run(
        folder,
        'NO_COLOR=1 vitest run --environment happy-dom --pool vmThreads -t "fake timers" broker.test.js',
      )
    ).stdout,
    /Tests +4 passed/,
  );
});

test("proxies of Vue, Svelte, Solid, MobX and Immer are stored as plain data, and handles work inside of one", async () => {
  await run(
    folder,
    'esbuild reactive.js --bundle --format=esm --conditions=browser --external:pocket-broker "--external:node:*" --outfile=reactive.bundle.js',
  );
  assert.equal((await run(folder, "node reactive.bundle.js")).stdout, "done\n");
});
