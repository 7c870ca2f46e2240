// Runs the conformance suite in one browser, headless: the whole suite in a window, or tests/conformance/short.rs in a worker.
//   node .ci/browser.mjs chromium|firefox|webkit [CONTEXT]        FILTER=text runs the tests whose names hold the text
// STORE=sqlite picks that store of Chromium.
// wasm-bindgen-test-runner starts the driver, the driver the browser (webdriver.json). Around it this script adds: an X server for
// WebKit and the settings of its compilers, a limit on the start and a second try of a start that failed (never of a test), the end
// of every process that a run left behind, and the rule that a run without a single test has failed.
import { spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { access, constants, mkdtemp, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { delimiter, join, resolve } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { scratchRoot } from "../tests/js/support/scratch.mjs";
import { flagOf, store } from "../tests/js/support/stores.mjs";
import { WEBKIT_SETTINGS } from "../tests/js/support/webkit-settings.mjs";

const CONTEXTS = ["window", "dedicated_worker", "shared_worker", "service_worker"];
const DRIVERS = {
  chromium: ["CHROMEDRIVER", "chromedriver"],
  firefox: ["GECKODRIVER", "geckodriver"],
  // The runner knows no WebKitGTK, but its driver takes the same arguments and speaks the same protocol as Safari's.
  webkit: ["SAFARIDRIVER", "WebKitWebDriver"],
};
const TARGET = "wasm32-unknown-unknown";
const START_LIMIT = 120_000; // From the runner's start to the first line from the page: seconds on an idle machine.
const TEST_LIMIT = 1_500; // Seconds for one run.
const STARTS = 3; // How often the browser is started at most.

const root = resolve(fileURLToPath(import.meta.url), "../..");
const [browser, context = "window"] = process.argv.slice(2);
if (!(browser in DRIVERS) || !CONTEXTS.includes(context)) {
  console.error(`usage: node .ci/browser.mjs ${Object.keys(DRIVERS).join("|")} [${CONTEXTS.join("|")}]`);
  process.exit(2);
}

/** What this process started and must end, whatever happens. Each was started as the leader of a session of its own. */
const sessions = new Set();
/** Temporary folders, likewise. */
const folders = new Set();
/** A signal came: what ends now was ended, and nothing else is begun. */
let stopping = false;

/** The processes of a session that still run. */
async function members(leader) {
  const found = [];
  for (const name of await readdir("/proc")) {
    if (!/^\d+$/.test(name)) continue;
    const stat = await readFile(`/proc/${name}/stat`, "utf8").catch(() => "");
    // The fields after the name, which is in brackets and may hold anything: state, parent, group, session.
    const [state, , , session] = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    if (Number(session) === leader && state !== "Z") found.push(Number(name));
  }
  return found;
}

/**
 * Ends every process of a session. A driver that is killed leaves its browser running, and Chromium's processes leave their parent's
 * group, but not the session. (Firefox's crash helper does, and ends by itself.)
 */
async function endSession(leader) {
  sessions.delete(leader);
  const kill = (pid) => {
    try {
      process.kill(pid, "SIGKILL");
    } catch {
      // Already gone.
    }
  };
  // Without /proc, the group has to do. With it, again until none is left: one may have started another meanwhile.
  if (!existsSync("/proc/self/stat")) kill(-leader);
  else for (let left = await members(leader), round = 0; left.length > 0 && round < 20; left = await members(leader), round += 1) left.forEach(kill);
}

/** A browser that was just killed may still be writing. */
async function removeFolder(folder) {
  await rm(folder, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 });
  folders.delete(folder);
}

async function cleanUp() {
  await Promise.all([...sessions].map(endSession));
  await Promise.all([...folders].map(removeFolder));
}

function start(command, args, options) {
  const child = spawn(command, args, { cwd: root, detached: true, ...options });
  if (child.pid !== undefined) sessions.add(child.pid);
  return child;
}

const ended = (child) =>
  new Promise((done) => {
    child.once("error", (error) => done({ code: -1, error }));
    child.once("exit", (code) => done({ code: code ?? -1 }));
  });

for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) {
  process.once(signal, async () => {
    stopping = true;
    await cleanUp();
    process.exit(1);
  });
}

/** Compiles the suite as `wasm-pack test` does, so that the two share a build, and tells where cargo put it. */
async function compile() {
  const args = ["test", "--no-run", "--test", context, "--target", TARGET, "--message-format=json-render-diagnostics"];
  const cargo = spawn("cargo", args, { cwd: root, stdio: ["ignore", "pipe", "inherit"] });
  const end = ended(cargo);
  let file;
  for await (const line of createInterface({ input: cargo.stdout })) {
    const message = JSON.parse(line);
    if (message.reason === "compiler-artifact" && message.executable) file = message.executable;
  }
  const { code, error } = await end;
  if (code !== 0) throw new Error(error ? `cargo did not start: ${error.message}` : "the suites do not compile");
  return file;
}

/** Starts an X server, which picks a free display by itself, and resolves once it takes connections. */
async function startDisplay() {
  const server = start("Xvfb", ["-displayfd", "3", "-screen", "0", "1280x1024x24", "-nolisten", "tcp"], {
    stdio: ["ignore", "ignore", "ignore", "pipe"],
  });
  const number = await new Promise((done, failed) => {
    server.once("error", failed);
    server.once("exit", (code) => failed(new Error(`Xvfb ended with ${code} before it was ready`)));
    createInterface({ input: server.stdio[3] }).once("line", done);
  });
  return { pid: server.pid, name: `:${number.trim()}` };
}

/** One run of one suite. `started` tells whether the page came up, which is what decides between a failed start and failed tests. */
async function run(args, environment) {
  if (stopping) throw new Error("stopped");
  // Drivers keep profiles in the temporary folder, and the runner kills them before they can clear up.
  const scratch = await mkdtemp(join(scratchRoot(), "pocket-broker-"));
  folders.add(scratch);
  const runner = start("wasm-bindgen-test-runner", args, {
    env: { ...environment, TMPDIR: scratch },
    stdio: ["ignore", "pipe", "pipe"],
  });
  const end = ended(runner);
  const lines = [];
  let started = false;
  let result;
  let stuck = false;
  const limit = setTimeout(() => {
    stuck = true;
    void endSession(runner.pid);
  }, START_LIMIT);
  const read = async (stream) => {
    for await (const line of createInterface({ input: stream })) {
      lines.push(line);
      if (started) console.log(line);
      else if (/running \d+ tests?$/.test(line)) {
        started = true;
        clearTimeout(limit);
        console.log(line);
      }
      const counts = /^test result: (\w+)\. (\d+) passed; (\d+) failed; (\d+) ignored/.exec(line);
      if (counts) result = { passed: Number(counts[2]), failed: Number(counts[3]), ignored: Number(counts[4]) };
    }
  };
  const reading = Promise.all([read(runner.stdout), read(runner.stderr)]);
  const { code, error } = await end;
  clearTimeout(limit);
  // First what the run left behind, since that may hold the pipes open.
  if (runner.pid !== undefined) await endSession(runner.pid);
  await reading;
  await removeFolder(scratch);
  if (error) throw new Error(`wasm-bindgen-test-runner did not start: ${error.message}`);
  return { code, lines, started, stuck, result };
}

async function suite(args, environment) {
  for (let attempt = 1; ; attempt += 1) {
    console.log(`--- ${browser} ${context} begins`);
    const { code, lines, started, stuck, result } = await run(args, environment);
    if (result) {
      const good = code === 0 && result.failed === 0 && result.passed > 0;
      if (!good && result.failed === 0) console.log(`${browser} ${context}: ${result.passed > 0 ? `ended with code ${code}` : "ran no test"}`);
      return { passed: result.passed, failed: good ? 0 : Math.max(1, result.failed) };
    }
    if (!started) console.log(lines.join("\n"));
    // Tests that began and did not end, a suite with nothing in it, and a page that came up without running are failures of ours.
    const ours = started || code === 0 || lines.some((line) => line.startsWith("Failed to detect test as having been run"));
    if (ours || stopping || attempt >= STARTS) {
      console.log(`${browser} ${context}: ${started ? "did not finish" : code === 0 ? "ran no test" : "did not start"}`);
      return { passed: 0, failed: 1 };
    }
    console.log(`${browser} ${context}: ${stuck ? "the start hung" : "the start failed"}, trying again`);
  }
}

/** Writes a copy of the driver's settings that picks Chromium's store, and returns its path. */
async function settingsWithStore() {
  const settings = JSON.parse(await readFile(process.env.WASM_BINDGEN_TEST_WEBDRIVER_JSON ?? join(root, "webdriver.json"), "utf8"));
  settings["goog:chromeOptions"].args.push(flagOf(store));
  const folder = await mkdtemp(join(scratchRoot(), "pocket-broker-"));
  folders.add(folder);
  await writeFile(join(folder, "webdriver.json"), JSON.stringify(settings));
  return join(folder, "webdriver.json");
}

async function main() {
  const file = await compile();
  const [variable, driver] = DRIVERS[browser];
  const environment = {
    ...process.env,
    WASM_BINDGEN_TEST_TIMEOUT: String(TEST_LIMIT),
    WASM_BINDGEN_TEST_DRIVER_TIMEOUT: "30",
    WASM_BINDGEN_NO_DEBUG: "1", // The glue as it is shipped.
    RUST_BACKTRACE: "0", // Of the runner itself, which says "some tests failed" by an error.
  };
  // A driver named for another browser would win over ours.
  for (const [other] of Object.values(DRIVERS)) {
    delete environment[other];
    delete environment[`${other}_REMOTE`];
  }
  environment[variable] = await find(driver);
  if (browser === "chromium") environment.WASM_BINDGEN_TEST_WEBDRIVER_JSON = await settingsWithStore();
  let display;
  if (browser === "webkit") {
    display = await startDisplay();
    Object.assign(environment, WEBKIT_SETTINGS, { DISPLAY: display.name });
  }
  const { passed, failed } = await suite([file, ...(process.env.FILTER ? [process.env.FILTER] : [])], environment);
  if (display) await endSession(display.pid);
  console.log(`${browser} ${context}${browser === "chromium" && store === "sqlite" ? "_sqlite" : ""}: ${passed} passed, ${failed} failed`);
  return failed === 0;
}

async function find(command) {
  for (const folder of (process.env.PATH ?? "").split(delimiter)) {
    const path = join(folder, command);
    if (await access(path, constants.X_OK).then(() => true, () => false)) return path;
  }
  throw new Error(`${command} is not on PATH: make test-browser BROWSER=${browser} installs it`);
}

let good = false;
try {
  good = await main();
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
} finally {
  await cleanUp();
}
process.exit(good ? 0 : 1);
