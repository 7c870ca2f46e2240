// Fresh projects with the tarball installed by npm. They live below tests/packaging, so that they find its locked tools.
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { rmSync } from "node:fs";
import { cp, mkdir, mkdtemp, readdir, writeFile } from "node:fs/promises";
import { basename, join } from "node:path";
import { promisify, stripVTControlCharacters } from "node:util";
import { pack } from "../../js/support/packed.mjs";
import { ROOT } from "../../js/support/paths.mjs";

const HERE = join(ROOT, "tests/packaging");
const MODULES = join(HERE, "node_modules");
const { NODE_TEST_CONTEXT: _, ...inherited } = process.env;
const ENV = { ...inherited, PATH: `${MODULES}/.bin:${process.env.PATH}`, NEXT_TELEMETRY_DISABLED: "1" };

/** Both versions call their executable "vite". */
export const VITE = { 7: join(MODULES, "vite7/bin/vite.js"), 8: join(MODULES, "vite/bin/vite.js") };

const folders = [];
process.once("exit", () => folders.forEach((folder) => rmSync(folder, { recursive: true, force: true })));

let packing;
/** The package, packed once per test file. */
export const packed = () => packing ??= pack().then((result) => {
  folders.push(result.folder);
  return result;
});

/** Runs a shell command and resolves with its `stdout` and `stderr`. A failure shows both. */
export const run = (cwd, command) => promisify(execFile)("bash", ["-c", command], { cwd, env: ENV, maxBuffer: 2 ** 26 })
  .catch((error) => { throw new Error(`${error.message}\n${error.stdout}`); });

/** Copies folders (relative to tests/packaging) into a new one, which is removed on exit. */
export async function copy(...sources) {
  await mkdir(join(HERE, ".projects"), { recursive: true });
  const folder = await mkdtemp(join(HERE, ".projects/project-"));
  folders.push(folder);
  const filter = (path) => !["node_modules", "dist"].includes(basename(path));
  for (const source of sources) await cp(join(HERE, source), folder, { recursive: true, filter });
  return folder;
}

/** Like `copy`, then installs the tarball and nothing else. */
export async function project(...sources) {
  const folder = await copy(...sources);
  await writeFile(join(folder, "package.json"), JSON.stringify({ private: true, type: "module" }));
  await run(folder, `npm install --offline --no-audit --no-fund --no-package-lock "${(await packed()).tarball}"`);
  return folder;
}

/** The paths of all files below a folder, relative to it. */
export async function filesIn(folder) {
  const entries = await readdir(folder, { recursive: true, withFileTypes: true });
  return entries.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name).slice(folder.length + 1)).sort();
}

/** Runs a server until the test ends. Resolves with its `url`, and `printed(pattern)`, which waits for a match in its output. */
export async function start(t, cwd, command) {
  const server = spawn("bash", ["-c", `exec ${command} 2>&1`], { cwd, env: ENV });
  const closed = once(server, "close");
  t.after(() => {
    server.kill("SIGKILL");
    server.stdout.destroy();
    return closed;
  });
  let output = "";
  server.stdout.on("data", (chunk) => { output += stripVTControlCharacters(String(chunk)); });
  async function printed(pattern) {
    while (!pattern.test(output)) {
      await Promise.race([once(server.stdout, "data"), closed.then(() => { throw new Error(`${command} ended:\n${output}`); })]);
    }
    return output.match(pattern);
  }
  const [origin] = await printed(/http:\/\/127\.0\.0\.1:\d+(?=\D)/);
  return { url: `${origin}/`, printed };
}
