// `make soak`: runs the random tests in turns, each time with fresh seeds, until the time is up: node .ci/soak.mjs MINUTES
import { spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { mkdir, open, readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import { SCENARIOS } from "../tests/js/fixtures/faults/scenarios.mjs";

const LOGS = "target/log/soak";
/** A job takes a minute or two, so one that takes this long hangs. */
const LIMIT = 15 * 60_000;
/** A test prints its failing seed or input among its last lines. */
const SHOWN_LINES = 40;

/** @type {<T>(list: T[]) => T} */
const anyOf = (list) => list[randomInt(list.length)];

const RANDOM_FILES = ["live-list-property", "releases"];
const STORAGES = ["BROWSER=chromium", "BROWSER=firefox", "BROWSER=webkit", "BROWSER=chromium STORE=sqlite"];

/** @type {(count: number) => string} */
const faults = (count) => {
  const names = Array.from({ length: count }, () => anyOf(Object.keys(SCENARIOS)).replaceAll("'", "."));
  return `SCENARIO='^(${names.join("|")})$' make test-js BROWSER=${anyOf(["chromium", "firefox"])} FILES=fault-matrix`;
};

/** @type {((seed: number, round: number) => string)[]} */
const JOBS = [
  (seed) => `make simulate-rust FROM=${seed} SEEDS=100`,
  (seed) => `make simulate-js FROM=${seed} SEEDS=50`,
  (_, round) => `make torture KILLS=20 ${STORAGES[round % STORAGES.length]}`,
  () => "make fuzz TIME=15",
  (seed) => `make test-js BROWSER=chromium FILES=fuzz FROM=${seed}`,
  (seed) => `make test-js BROWSER=chromium FILES=${anyOf(RANDOM_FILES)} SEED=${seed}`,
  (seed) => `make test-js BROWSER=${anyOf(["chromium", "firefox"])} FILES=fetch-parity FROM=${seed}`,
  (_, round) => (round % 2 === 0 ? faults(8) : `WHOLE=1 ${faults(1)}`),
];

/**
 * Runs a command in a process group of its own, so that its children end with it.
 * @type {(command: string, log: string) => Promise<boolean>}
 */
async function passes(command, log) {
  await using output = await open(log, "w");
  const shell = spawn("bash", ["-c", command], { stdio: ["ignore", output.fd, output.fd], detached: true });
  const stop = () => process.kill(-shell.pid, "SIGTERM");
  using _limit = setTimeout(() => {
    console.log(`Stopped, because it has run for ${LIMIT / 60_000} minutes.`);
    stop();
  }, LIMIT);
  process.once("exit", stop);
  const [code] = await once(shell, "exit");
  process.off("exit", stop);
  return code === 0;
}

const minutes = Number(process.argv[2]);
if (!(minutes > 0)) {
  console.error(`MINUTES must be a number above 0, such as 30, not "${process.argv[2]}".`);
  process.exit(2);
}
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.once(signal, () => process.exit(1));
await rm(LOGS, { recursive: true, force: true });
await mkdir(LOGS, { recursive: true });

const end = performance.now() + minutes * 60_000;
const failures = [];
let count = 0;
while (performance.now() < end) {
  const command = JOBS[count % JOBS.length](randomInt(1e5, 1e9), Math.floor(count / JOBS.length));
  const log = join(LOGS, String(++count));
  console.log(`${Math.ceil((end - performance.now()) / 60_000)} min left: ${command}`);
  if (await passes(command, log)) continue;
  console.log((await readFile(log, "utf8")).split("\n").slice(-SHOWN_LINES).join("\n"));
  failures.push(`FAILED, see ${log}. To repeat it: ${command}`);
}
for (const failure of failures) console.log(failure);
console.log(`${count - failures.length} passed, ${failures.length} failed`);
process.exitCode = failures.length > 0 ? 1 : 0;
