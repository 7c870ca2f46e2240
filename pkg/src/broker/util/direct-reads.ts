// Counts the calls of a broker's views, so that `watch` notices a query that reads the broker instead of its argument.

/** By broker name. A proxy of a broker has the same. */
const counts = new Map<string, number>();
let isTracked = false;

export const directReads = (broker: string): number => counts.get(broker) ?? 0;

export function noteRead(broker: string): void {
  if (!isTracked) counts.set(broker, directReads(broker) + 1);
}

/** Makes a call of a view that a watch knows of. */
export function trackedRead<T>(call: () => T): T {
  isTracked = true;
  try {
    return call();
  } finally {
    isTracked = false;
  }
}
