/** Lines about the main thread: the longest time for which a large receive keeps timers from running. */
import { deleteBroker, openBroker } from "pocket-broker";
import { body } from "./lines.mjs";
import { check, median } from "./measure.mjs";

/** From so many milliseconds on, browsers call a task long. */
const LONG_TASK = 50;
const ROUNDS = 3;

async function longestPause(work) {
  let [last, longest] = [performance.now(), 0];
  const tick = () => {
    longest = Math.max(longest, performance.now() - last);
    last = performance.now();
  };
  const timer = setInterval(tick);
  await work().finally(() => clearInterval(timer));
  tick();
  return longest;
}

/** Random, since browsers compress what they store. */
function noise(length) {
  const bytes = new Uint8Array(length);
  for (let at = 0; at < length; at += 65_536) crypto.getRandomValues(bytes.subarray(at, at + 65_536));
  return bytes;
}

const line = (id, what, count, make) => ({
  id,
  title: `the longest pause of the page while it receives ${what} at once`,
  against: `a long task, ${LONG_TASK} ms`,
  target: null,
  async run(_, tell) {
    const broker = await openBroker(`bench-${crypto.randomUUID()}`, { maxMessageBytes: 2 ** 27, definitions: { queues: { rows: {} } } });
    try {
      const [value, pauses] = [make(), []];
      for (let round = 1; round <= ROUNDS; round += 1) {
        await Promise.all(Array.from({ length: count }, () => broker.enqueue("rows", value)));
        let rows;
        pauses.push(await longestPause(async () => { rows = await broker.receive("rows", { top: count }); }));
        check(rows.filter((row) => row.body.length === value.length).length, count, "whole messages");
        tell(round, ROUNDS);
      }
      const ratios = pauses.map((ms) => LONG_TASK / ms);
      return { ratio: median(ratios), lowest: Math.min(...ratios), highest: Math.max(...ratios), rounds: ROUNDS, bareMs: LONG_TASK, oursMs: median(pauses) };
    } finally {
      await deleteBroker(broker.name);
    }
  },
});

export const LINES = [
  line("pause-many", "10 000 messages", 10_000, () => body(0)),
  line("pause-large", "200 messages of 2 MB", 200, () => noise(2e6)),
  line("pause-huge", "a body of 100 MB", 1, () => noise(1e8)),
];
