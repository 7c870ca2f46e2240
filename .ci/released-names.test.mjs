// The make targets, entry points, exports and members of each commit in RELEASES still exist. .ci/released runs this.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import { test } from "node:test";
import { packedPackage } from "../tests/js/support/packed.mjs";
import { ROOT } from "../tests/js/support/paths.mjs";

const ts = createRequire(join(ROOT, "pkg/"))("typescript");

/** @type {(...words: string[]) => Buffer} */
const git = (...words) => execFileSync("git", words, { cwd: ROOT, maxBuffer: 2 ** 26 });

/** @type {(makefile: Buffer) => string[]} The targets that have a rule and are no files. */
const targetsIn = (makefile) => String(makefile).match(/^[a-z-]+(?=:)/gm);

/** @type {(target: string | object) => string[]} The files of an entry point, under any condition. */
const filesOf = (target) => (typeof target === "string" ? [target] : Object.values(target).flatMap(filesOf));

/**
 * Lists a package's entry points, their exports, and the members of those, such as "./http ReplayOptions.timeout".
 * @param {object} exports the field of its package.json
 * @param {(types: string) => string} locate gives the file to read for a path of declarations
 * @returns {string[]}
 */
function namesIn(exports, locate) {
  const typed = Object.entries(exports).flatMap(([entry, { types }]) => (types ? [[entry, locate(types)]] : []));
  const options = { strict: true, target: ts.ScriptTarget.ESNext, module: ts.ModuleKind.Preserve, types: [] };
  const program = ts.createProgram(
    typed.map(([, file]) => file),
    options,
  );
  const checker = program.getTypeChecker();
  const names = Object.keys(exports);
  for (const [entry, file] of typed) {
    for (const exported of checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file)))) {
      const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
      const members = [checker.getDeclaredTypeOfSymbol(symbol), checker.getTypeOfSymbol(symbol)]
        .flatMap((type) => checker.getPropertiesOfType(type))
        // Private members and symbols have generated names.
        .filter(({ escapedName }) => !escapedName.startsWith("__"));
      names.push(`${entry} ${exported.name}`, ...members.map(({ name }) => `${entry} ${exported.name}.${name}`));
    }
  }
  return names;
}

/** @type {(released: string[], today: string[]) => void} */
function assertKept(released, today) {
  const missing = released.filter((name) => !today.includes(name));
  assert.deepEqual(missing, []);
}

const packed = await packedPackage();
const { exports } = JSON.parse(readFileSync(join(packed, "package.json"), "utf8"));
const names = namesIn(exports, (types) => join(packed, types));

test("the package has the files of every entry point", () => {
  const missing = filesOf(exports).filter((file) => !existsSync(join(packed, file)));
  assert.deepEqual(missing, []);
});

for (const release of process.env.RELEASES.split(" ")) {
  test(`the make targets of ${release.slice(0, 7)} exist`, () => {
    assertKept(targetsIn(git("show", `${release}:Makefile`)), targetsIn(readFileSync(join(ROOT, "Makefile"))));
  });

  test(`the entry points of ${release.slice(0, 7)} exist, with their exports, methods and options`, (t) => {
    const folder = mkdtempSync(join(tmpdir(), "pocket-broker-released-"));
    t.after(() => rmSync(folder, { recursive: true }));
    execFileSync("tar", ["-xf", "-", "-C", folder], { input: git("archive", release) });
    // Since pkg/package.json is generated, the one at the root has the entry points.
    const file = ["pkg/package.json", "package.json"].map((path) => join(folder, path)).find(existsSync);
    const manifest = JSON.parse(readFileSync(file, "utf8"));
    const released = namesIn(manifest.exports, (types) =>
      join(folder, "pkg/src", relative("dist", types).replace(".d.ts", ".ts")),
    );
    assert.ok(released.includes(". Broker.enqueue"), "the released sources were understood");
    assertKept(released, names);
  });
}
