// Fresh projects with the tarball installed by npm. They live below a suite's folder, so that they find its locked tools.
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { rmSync } from "node:fs";
import { cp, mkdir, mkdtemp, writeFile } from "node:fs/promises";
import { basename, join, resolve } from "node:path";
import { promisify, stripVTControlCharacters } from "node:util";
import { pack } from "../../js/support/packed.mjs";

const { NODE_TEST_CONTEXT: _, ...inherited } = process.env;

const folders = [];
process.once("exit", () => {
  for (const folder of folders) rmSync(folder, { recursive: true, force: true });
});

let packing;
/** The package, packed once per test file. */
export function packed() {
  packing ??= pack().then((result) => {
    folders.push(result.folder);
    return result;
  });
  return packing;
}

/** The functions for the suite in the folder `suite`. Commands find its npm programs, and those in the folders `programs`. */
export function workspace(suite, ...programs) {
  const env = {
    ...inherited,
    PATH: [join(suite, "node_modules/.bin"), ...programs, process.env.PATH].join(":"),
    NEXT_TELEMETRY_DISABLED: "1",
  };

  /** Runs a shell command and resolves with its `stdout` and `stderr`. A failure shows both. */
  const run = (cwd, command) =>
    promisify(execFile)("bash", ["--norc", "-c", command], { cwd, env, maxBuffer: 2 ** 26 }).catch((error) => {
      throw new Error(`${error.message}\n${error.stdout}`);
    });

  /** Copies folders (relative to the suite) into a new one, which is removed on exit. */
  async function copy(...sources) {
    await mkdir(join(suite, ".projects"), { recursive: true });
    const folder = await mkdtemp(join(suite, ".projects/project-"));
    folders.push(folder);
    const filter = (path) => !["node_modules", "dist"].includes(basename(path));
    for (const source of sources) await cp(resolve(suite, source), folder, { recursive: true, filter });
    return folder;
  }

  /** Like `copy`, then installs the tarball and nothing else. */
  async function project(...sources) {
    const folder = await copy(...sources);
    await writeFile(join(folder, "package.json"), JSON.stringify({ private: true, type: "module" }));
    await run(folder, `npm install --offline --no-audit --no-fund --no-package-lock "${(await packed()).tarball}"`);
    return folder;
  }

  /**
   * Runs a server until the test ends or calls `stop()`, which send it `signal`. Also resolves with its `url`, and
   * `printed(pattern)`, which waits for a match in its output.
   */
  async function start(t, cwd, command, signal = "SIGKILL") {
    const server = spawn("bash", ["--norc", "-c", `exec ${command} 2>&1`], { cwd, env });
    const closed = once(server, "close");
    function stop() {
      server.kill(signal);
      server.stdout.destroy();
      return closed;
    }
    t.after(stop);
    let output = "";
    server.stdout.on("data", (chunk) => {
      output += stripVTControlCharacters(String(chunk));
    });
    async function printed(pattern) {
      while (!pattern.test(output)) {
        await Promise.race([
          once(server.stdout, "data"),
          closed.then(() => {
            throw new Error(`${command} ended:\n${output}`);
          }),
        ]);
      }
      return output.match(pattern);
    }
    const [origin] = await printed(/http:\/\/127\.0\.0\.1:\d+(?=\D)/);
    return { url: `${origin}/`, printed, stop };
  }

  return { run, copy, project, start };
}
