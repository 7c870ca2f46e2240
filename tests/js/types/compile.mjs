// Compiles this folder in a project that has the packed package installed, with the oldest and the latest TypeScript.
// `@ts-expect-error says TEXT` is stricter than the plain directive: the message must contain TEXT and be short.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { blocks, plan, read as readPage } from "../support/code-blocks.mjs";
import { packedPackage } from "../support/packed.mjs";
import { ROOT } from "../support/paths.mjs";
import { onlyInTestAll } from "../support/quick.mjs";

const LONGEST_MESSAGE = 250;
const SAYS = /@ts-expect-error says (.+)/;
const modules = join(ROOT, "tests/js/node_modules");
const packed = await packedPackage();
const project = mkdtempSync(join(tmpdir(), "pocket-broker-types-"));
const read = (file) => readFileSync(join(project, file), "utf8");
after(() => rmSync(project, { recursive: true, force: true }));

cpSync(join(ROOT, "tests/js/types"), project, { recursive: true });
cpSync(join(ROOT, "examples/http-store"), join(project, "http-store"), { recursive: true });
cpSync(packed, join(project, "node_modules/pocket-broker"), { recursive: true });
for (const name of ["zod", "valibot", "arktype", "dexie", "idb", "@types"]) symlinkSync(join(modules, name), join(project, "node_modules", name));
symlinkSync(join(ROOT, "pkg/node_modules/@nats-io"), join(project, "node_modules/@nats-io"));
// docs.test.mjs runs these pages, but without checking their types.
for (const [page, path] of [["typescript", "docs/frameworks.md"], ["frameworks", "docs/recipes/frameworks.md"]]) {
  const typed = blocks(readPage(path)).filter(({ language, marker }) => language.startsWith("ts") && !marker.startsWith("from:"));
  writeFileSync(join(project, `libraries/docs-${page}.tsx`), typed.map(({ code }) => code).join(""));
}
for (const page of ["sagas", "retention"]) {
  const [program] = plan(readPage(`docs/${page}.md`)).programs;
  writeFileSync(join(project, `docs-${page}.ts`), program.code);
}
for (const name of ["saga-server.ts", "saga-routes.ts"]) cpSync(join(ROOT, "tests/js/fixtures", name), join(project, name));

/** Removes the `says` directives from a folder, so that the compiler reports those errors. Returns "file:line" → text. */
function takeExpectations(folder) {
  const expected = new Map();
  for (const name of readdirSync(join(project, folder)).filter((name) => /\.tsx?$/.test(name))) {
    const file = join(folder, name);
    const lines = read(file).split("\n").map((line, index) => line.replace(SAYS, (_, text) => {
      expected.set(`${file}:${index + 2}`, text);
      return "";
    }));
    writeFileSync(join(project, file), lines.join("\n"));
  }
  return expected;
}

/** Compiler versions print the members of a union in different orders. */
const sortUnions = (message) => message.replace(/"\w+"( \| "\w+")+/g, (union) => union.split(" | ").sort().join(" | "));

function compile(compiler, folder) {
  const command = [join(modules, compiler, "bin/tsc"), "--project", folder, "--pretty", "false"];
  const { stdout, stderr } = spawnSync(process.execPath, command, { cwd: project, encoding: "utf8" });
  assert.equal(stderr, "");
  return stdout.split(/\n(?! )/).filter(Boolean).map((whole) => {
    const [, file, line, message = ""] = /^(.+?)\((\d+),\d+\): error TS\d+: (.*)/.exec(whole) ?? [];
    return { place: `${file}:${line}`, message: sortUnions(message), whole };
  });
}

for (const [subject, folder] of [["the package's types", "."], ["types with other libraries", "libraries"]]) {
  const expected = takeExpectations(folder);
  for (const compiler of ["typescript-oldest", "typescript-latest"]) {
    const { version } = JSON.parse(readFileSync(join(modules, compiler, "package.json"), "utf8"));
    test(`${subject}, TypeScript ${version}`, { skip: compiler === "typescript-oldest" && onlyInTestAll }, () => {
      const missing = new Map(expected);
      const problems = [];
      for (const { place, message, whole } of compile(compiler, folder)) {
        const text = missing.get(place);
        if (text !== undefined && message.includes(text) && message.length <= LONGEST_MESSAGE) missing.delete(place);
        else problems.push(whole);
      }
      for (const [place, text] of missing) problems.push(`${place}: expected a short error that says ${text}`);
      assert.ok(problems.length === 0, problems.join("\n"));
    });
  }
}

test("examples/http-store passes the type checker", () => assert.deepEqual(compile("typescript-latest", "http-store"), []));
