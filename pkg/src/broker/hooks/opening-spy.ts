// Lets `useBroker` learn which broker a function opens. React's entry is bundled apart, so the spy is a global.
import type { OpenOptions } from "../types/broker.js";

/** Returns true if nothing must be opened. */
type Spy = (name: string, options: OpenOptions | undefined) => boolean;

const SPY: unique symbol = Symbol.for("pocket-broker.opening-spy");
const scope = globalThis as { [SPY]?: Spy };

/** Calls `work`, and tells the spy of each `openBroker` that comes before it returns. */
export function spying<T>(spy: Spy, work: () => T): T {
  scope[SPY] = spy;
  try {
    return work();
  } finally {
    delete scope[SPY];
  }
}

export const isOnlyAsked: Spy = (name, options) => scope[SPY]?.(name, options) === true;
