/** Runs in the page: the lines that are asked for. A line below its target is run once more, and the second run decides. */
import { init } from "pocket-broker";
import { LINES as AFTER } from "./after.mjs";
import { LINES as BLOCKING } from "./blocking.mjs";
import { GROWTH_LINES as MANY_DELAYED, LINES as DELAYED } from "./delayed.mjs";
import { LINES as GROWTH } from "./growth.mjs";
import { BACKLOG_LINES, LINES as HANDLERS } from "./handlers.mjs";
import { LINES as AGAINST_ITSELF } from "./lines.mjs";
import { LINES as OUTBOX } from "./outbox.mjs";
import { LINES as PENDING } from "./pending.mjs";
import { LINES as RIVALS } from "./rivals.mjs";
import { LINES as SCALE } from "./scale.mjs";
import { LINES as TRANSMISSION } from "./transmission.mjs";

const ROUNDS = 9;
const BROWSER = navigator.userAgent.includes("Firefox") ? "firefox" : "chromium";
const ON_REQUEST = [...GROWTH, ...MANY_DELAYED, ...PENDING, ...AFTER];
const ALL = [...HANDLERS, ...RIVALS, ...OUTBOX, ...TRANSMISSION, ...BACKLOG_LINES, ...SCALE, ...AGAINST_ITSELF, ...DELAYED, ...BLOCKING, ...ON_REQUEST];
/** What applications do most comes first. A line's target is a number, null, or a number for each browser. Lines about growth run only on request. */
export const LINES = ALL.map((line) => ({ ...line, target: line.target?.[BROWSER] ?? line.target, isDefault: !ON_REQUEST.includes(line) }));

/**
 * `largest`: how much the databases of the lines about growth and keys hold. `share`: how much of its target a line has to reach.
 * Consecutive lines with the same `shared` use one setup, which is released after the last. `next`: the line that the caller's next call begins with.
 */
export async function runBench({ quick = false, largest = quick ? 20_000 : 100_000, share = 1, lines, next, tell = () => {} } = {}) {
  await init();
  const results = [];
  const chosen = LINES.filter((each) => lines.includes(each.id));
  for (const [index, line] of chosen.entries()) {
    const { id, title, against, target } = line;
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
    // A line without a target is there to be read.
    const isBelow = () => target !== null && measured.ratio < share * target;
    if (isBelow()) {
      first = measured.ratio;
      measured = await attempt(true);
    }
    const following = chosen[index + 1] ?? LINES.find((each) => each.id === next);
    if (following?.shared !== line.shared) await line.shared?.release();
    const result = { id, title, against, target, ...measured, first, reached: !isBelow() };
    results.push(result);
    tell({ id, state: "done", result });
  }
  return results;
}
