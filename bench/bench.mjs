/** Runs in the page: the lines that are asked for. A line below its floor is run once more, and the second run decides. */
import { init } from "pocket-broker";
import { LINES as AFTER } from "./after.mjs";
import { LINES as APP, RUST_LINES as RUST_APP } from "./app.mjs";
import { LARGE_LINES as LARGE_BACKLOG, LINES as DAYS_BACKLOG } from "./backlog.mjs";
import { LINES as BATCHES } from "./batches.mjs";
import { LINES as BESIDE } from "./beside.mjs";
import { LINES as BLOCKING } from "./blocking.mjs";
import { GROWTH_LINES as MANY_DELAYED, LINES as DELAYED } from "./delayed.mjs";
import { LINES as DIALOGS } from "./dialogs.mjs";
import { LINES as FETCH } from "./fetch.mjs";
import { LINES as FETCH_BACKLOG } from "./fetch-backlog.mjs";
import { LINES as FETCH_LINK } from "./fetch-link.mjs";
import { LINES as GROWTH } from "./growth.mjs";
import { LINES as GUARANTEES } from "./guarantees.mjs";
import { BACKLOG_LINES, LINES as HANDLERS } from "./handlers.mjs";
import { LINES as LEVEL } from "./level.mjs";
import { LINES as AGAINST_ITSELF } from "./lines.mjs";
import { LINES as NATS } from "./nats.mjs";
import { LINES as OUTBOX } from "./outbox.mjs";
import { LINES as PENDING } from "./pending.mjs";
import { LINES as RIVALS } from "./rivals.mjs";
import { LINES as RUST } from "./rust.mjs";
import { GROWTH_LINES as MANY_RUNS, LINES as SAGAS } from "./sagas.mjs";
import { LINES as SCALE } from "./scale.mjs";
import { LINES as TRANSMISSION } from "./transmission.mjs";

const ROUNDS = 9;
const BROWSER = navigator.userAgent.includes("Firefox") ? "firefox" : "chromium";
const ON_REQUEST = [...GROWTH, ...MANY_DELAYED, ...PENDING, ...AFTER, ...LARGE_BACKLOG, ...BESIDE, ...MANY_RUNS, ...LEVEL, ...RUST, ...RUST_APP, ...NATS];
const ALL = [...FETCH, ...FETCH_LINK, ...FETCH_BACKLOG, ...APP, ...SAGAS, ...HANDLERS, ...GUARANTEES, ...BATCHES, ...DIALOGS, ...DAYS_BACKLOG, ...RIVALS, ...OUTBOX, ...TRANSMISSION, ...BACKLOG_LINES, ...SCALE, ...AGAINST_ITSELF, ...DELAYED, ...BLOCKING, ...ON_REQUEST];
const here = (ratio) => ratio?.[BROWSER] ?? ratio ?? null;
/**
 * What applications do most comes first. Lines about growth run only on request.
 * `goal` is the ratio that the project wants. `floor` is under what the line reaches, so that falling below it is a regression. Each is a number, or one for each browser.
 */
export const LINES = ALL.map((line) => ({ ...line, goal: here(line.goal), floor: here(line.floor), isDefault: !ON_REQUEST.includes(line) }));

/** For run.mjs. Lines that share a setup have the same `setup`. @returns {{ id: string, isDefault: boolean, setup?: string }[]} */
export const listLines = () => LINES.map(({ id, isDefault, shared }) => ({ id, isDefault, setup: shared && LINES.find((line) => line.shared === shared).id }));

/**
 * `largest`: how much the databases of the lines about growth and keys hold.
 * Consecutive lines with the same `shared` use one setup, which is released after the last. `next`: the line that the caller's next call begins with.
 * Without `retry`, the second run is left to the caller.
 */
export async function runBench({ quick = false, largest = quick ? 20_000 : 100_000, lines, next, retry = true, tell = () => {} } = {}) {
  await init();
  const results = [];
  const chosen = LINES.filter((each) => lines.includes(each.id));
  for (const [index, line] of chosen.entries()) {
    const { id, title, against, goal, floor } = line;
    const settings = { quick, largest, rounds: ROUNDS };
    const attempt = async (again) => {
      tell({ id, state: again ? "running again" : "running", round: 0 });
      try {
        return await line.run(settings, (round, of) => tell({ id, state: again ? "running again" : "running", round, of }));
      } catch (error) {
        await line.shared?.release();
        throw error;
      }
    };
    let measured = await attempt(false);
    let first = null;
    // A line without a floor is there to be read.
    const isBelow = () => floor !== null && measured.ratio < floor;
    if (retry && isBelow()) {
      first = measured.ratio;
      measured = await attempt(true);
    }
    const following = chosen[index + 1] ?? LINES.find((each) => each.id === next);
    if (following?.shared !== line.shared) await line.shared?.release();
    const result = { id, title, against, goal, floor, ...measured, first, reached: !isBelow() };
    results.push(result);
    tell({ id, state: "done", result });
  }
  return results;
}
