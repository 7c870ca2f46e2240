/**
 * Interleaved measuring: in every round each side does the same work once, in turns, so that whatever slows the machine down
 * slows both. The first rounds only warm up. A ratio is the bare side's time over ours in the same round; reported is the median.
 */
export const WARM_UP = 2;
export const OURS = "pocket-broker";
/** The side of another build of the package: see builds.mjs. */
export const OTHER = "other build";
/** The side that shows the limit of the storage layout: see probe.mjs. */
export const PROBE = "probe";
/** The milliseconds that every browser's clock can tell apart. */
const CLOCK_STEP = 1;

export const median = (numbers) => {
  const sorted = [...numbers].sort((one, two) => one - two);
  const middle = sorted.length >> 1;
  return sorted.length % 2 === 1 ? sorted[middle] : (sorted[middle - 1] + sorted[middle]) / 2;
};

export async function timed(work) {
  const begun = performance.now();
  await work();
  return performance.now() - begun;
}

/** The sides rotate. Two builds run next to each other and swap places, so that both follow the same work. @param {string[]} names @param {number} round @returns {string[]} */
function orderOf(names, round) {
  const rest = names.filter((name) => name !== OTHER);
  const order = rest.map((_, index) => rest[(index + round) % rest.length]);
  if (names.includes(OTHER)) order.splice(order.indexOf(OURS) + (round % 4 < 2 ? 1 : 0), 0, OTHER);
  return order;
}

/**
 * One line of the table. Each of `sides`, by name, is { before?(round), work(round), after?(round) }: only `work` is timed, and `after`
 * throws when the work was not done. `operations` is how many one round holds. The ratio is that of `ours` to the fastest of `rivals`.
 * `addedTo` names a side whose work is part of all others. Their times are then what they add to it in the same round.
 * With `apart`, one side's `after` ends before the next side's `before` begins. That is for sides that work in the background.
 */
export async function race({ rounds, warmUp = WARM_UP, operations, sides, ours = OURS, rivals, addedTo, apart = false }, tell = () => {}) {
  const names = Object.keys(sides);
  const times = Object.fromEntries(names.map((name) => [name, []]));
  for (let round = 0; round < rounds + warmUp; round += 1) {
    const order = orderOf(names, round);
    for (const group of apart ? order.map((name) => [name]) : [order]) {
      for (const name of group) await sides[name].before?.(round);
      for (const name of group) {
        const ms = await timed(() => sides[name].work(round));
        if (round >= warmUp) times[name].push(ms);
      }
      for (const name of group) await sides[name].after?.(round);
    }
    tell(round + 1, rounds + warmUp);
  }
  for (const name of names) {
    // Noise can make a difference negative, which would turn the best ratio into the worst.
    if (addedTo && name !== addedTo) times[name] = times[name].map((ms, round) => Math.max(ms - times[addedTo][round], CLOCK_STEP));
  }
  const each = Object.fromEntries(names.map((name) => [name, median(times[name]) / operations]));
  const rival = rivals.reduce((best, name) => (each[name] < each[best] ? name : best));
  const ratiosOf = (name) => times[rival].map((ms, round) => ms / times[name][round]);
  const ratios = ratiosOf(ours);
  const limit = PROBE in sides ? median(ratiosOf(PROBE)) : undefined;
  const gains = times[OTHER]?.map((ms, round) => ms / times[ours][round]);
  const other = gains && { ratio: median(ratiosOf(OTHER)), ms: each[OTHER], gain: median(gains), lowestGain: Math.min(...gains), highestGain: Math.max(...gains) };
  return { ratio: median(ratios), limit, other, lowest: Math.min(...ratios), highest: Math.max(...ratios), rounds: ratios.length, bareMs: each[rival], oursMs: each[ours], each };
}

/** The same for two sides. */
export const interleave = ({ bare, ours, ...rest }, tell) => race({ ...rest, sides: { baseline: bare, [OURS]: ours }, rivals: ["baseline"] }, tell);

/** The result of a line that has one figure for each side. */
export function once(bareMs, oursMs) {
  const ratio = bareMs / oursMs;
  return { ratio, lowest: ratio, highest: ratio, rounds: 1, bareMs, oursMs };
}

/** Starts a worker, and resolves to its answer to `question`. */
export function askWorker(file, question) {
  const worker = new Worker(new URL(file, import.meta.url), { type: "module" });
  worker.postMessage(question);
  return new Promise((resolve, reject) => {
    worker.onmessage = ({ data }) => resolve(data);
    worker.onerror = ({ message }) => reject(new Error(message));
  }).finally(() => worker.terminate());
}

export function check(actual, expected, what) {
  if (actual !== expected) throw new Error(`the work was not done: ${what} is ${actual}, not ${expected}`);
}
