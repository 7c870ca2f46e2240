// Large results are made in slices, each in its own turn of the event loop, so that the page can paint and handle input meanwhile.
import { nodeModule } from "./node.js";

/** The most rows that are made in one turn. */
const ROWS = 256;

/** Settles when the last result that had to wait is complete. */
let last: Promise<unknown> | undefined;

/** Settles once the results that are being made now are complete. */
export const allMade = (): Promise<unknown> | undefined => last;

/** How long a lost message delays the next turn, in milliseconds. */
const LOST = 50;

/** By a message, since a hidden page's timers may be a minute late. WebKit loses the message if its network process dies. */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => {
    let ports: MessagePort[] = [];
    const end = (): void => {
      clearTimeout(timer);
      for (const port of ports) port.close();
      resolve();
    };
    const timer = setTimeout(end, LOST);
    try {
      // Some test environments hide the global, and fake timers would then stop every turn.
      const { port1, port2 } = new (globalThis.MessageChannel ?? nodeModule("worker_threads")?.MessageChannel)();
      ports = [port1, port2];
      port1.onmessage = end;
      port2.postMessage(null);
    } catch {
      setTimeout(end);
    }
  });
}

/** The most rows that `inSlices` maps in one turn. */
const SLICE = 2_048;

/** Maps a long list slice by slice. For work that costs much less than making a row. */
export async function inSlices<T, R>(items: readonly T[], map: (slice: T[]) => R[] | Promise<R[]>): Promise<R[]> {
  const mapped: R[] = [];
  for (let from = 0; from < items.length; from += SLICE) {
    if (from > 0) await nextTurn();
    mapped.push(...await map(items.slice(from, from + SLICE)));
  }
  return mapped;
}

/** The rows that `append` makes of each batch. Results come in the order of the calls: a small one does not overtake a large one. */
export function inTurns<B extends { count: number }, R>(batches: readonly B[], append: (rows: R[], batch: B) => void): R[] | Promise<R[]> {
  const rows: R[] = [];
  if (last === undefined && batches.reduce((sum, { count }) => sum + count, 0) <= ROWS) {
    for (const batch of batches) append(rows, batch);
    return rows;
  }
  const result = Promise.resolve(last).then(async () => {
    let room = 0;
    for (const batch of batches) {
      if (batch.count > room) {
        await nextTurn();
        room = ROWS;
      }
      room -= batch.count;
      append(rows, batch);
    }
    return rows;
  });
  const end = (): void => { if (last === settled) last = undefined; };
  const settled = last = result.then(end, end);
  return result;
}
