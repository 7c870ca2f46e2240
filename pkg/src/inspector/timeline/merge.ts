// Merges the steps of several sources into one order, and reads each source only as far as needed.
import { STATUSES, type Step } from "./steps.js";

/** A message's other copies are looked for among this many of each source's next steps. */
const LOOKAHEAD = 128;

interface Stream {
  steps: AsyncIterator<Step> | Iterator<Step>;
  /** By id, in order. */
  ahead: Map<string, Step>;
  isDone: boolean;
}

const rank = ({ status }: Step): number => STATUSES.indexOf(status);

/** Of two copies of a message, the one that tells more. */
function better(one: Step, other: Step): Step {
  const [best, rest] = rank(other) < rank(one) ? [other, one] : [one, other];
  return best.time === null ? { ...best, time: rest.time } : best;
}

async function fill(stream: Stream): Promise<void> {
  while (!stream.isDone && stream.ahead.size < LOOKAHEAD) {
    const next = await stream.steps.next();
    if (next.done) stream.isDone = true;
    else stream.ahead.set(next.value.id, better(stream.ahead.get(next.value.id) ?? next.value, next.value));
  }
}

/** Queuing orders are exact, but only within a queue. A step without a time has happened by `now`. */
export function compare(one: Step, other: Step, now: number): number {
  if (one.queuingOrder !== undefined && other.queuingOrder !== undefined && one.queue === other.queue)
    return one.queuingOrder - other.queuingOrder;
  return Number(one.time ?? now) - Number(other.time ?? now);
}

/** Each source is in the wanted order already. Of steps at the same time, that of the earlier source is the older. */
export async function* merged(
  sources: (AsyncIterable<Step> | Iterable<Step>)[],
  isReversed: boolean,
): AsyncGenerator<Step> {
  const now = Date.now();
  const streams = sources.map((source): Stream => {
    const steps = Symbol.asyncIterator in source ? source[Symbol.asyncIterator]() : source[Symbol.iterator]();
    return { steps, ahead: new Map(), isDone: false };
  });
  const goesBefore = (step: Step, best: Step): boolean =>
    isReversed ? compare(step, best, now) >= 0 : compare(step, best, now) < 0;
  const shown = new Map<string, number>();
  let used = streams;
  for (;;) {
    await Promise.all(used.map(fill));
    const heads = streams.flatMap(({ ahead }) => ahead.values().next().value ?? []);
    if (heads.length === 0) return;
    const { id } = heads.reduce((best, step) => (goesBefore(step, best) ? step : best));
    used = streams.filter(({ ahead }) => ahead.has(id));
    const copies = used.flatMap(({ ahead }) => ahead.get(id) ?? []);
    const step = copies.reduce(better);
    for (const { ahead } of used) ahead.delete(id);
    // A message that was retried long after it was sent is out of reach of its copy, and must not be hidden by it.
    const earlier = shown.get(id);
    if (earlier === undefined) yield step;
    else if (rank(step) < Math.min(earlier, STATUSES.indexOf("Received"))) yield { ...step, id: `${id}/again` };
    shown.set(id, rank(step));
  }
}
