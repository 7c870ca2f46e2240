// No browser wakes a worker at a set time. So an event has to last until a delayed message is due, or fail to be repeated.
import type { Broker } from "../../broker/index.js";
import { within } from "../../shared/waiting.js";

/** Chromium repeats a failed event after 5 minutes, and after 15 more. No event reaches a later message. */
const LAST_REPEAT = 20 * 60_000;
/** A custom store may be on a server that does not answer. */
const PATIENCE = 5_000;

/**
 * When the first delayed message falls due that an event can reach, in epoch milliseconds.
 * @param isOurs Whether the worker is for a destination: a queue's name, or a conversation's handle.
 * @param after Earlier times do not count.
 */
export function nextDue(
  broker: Broker,
  isOurs: (destination: string) => boolean,
  after: number,
): Promise<number | undefined> {
  const before = Date.now() + LAST_REPEAT;
  const find = async (): Promise<number | undefined> => {
    try {
      for await (const { destination, time } of broker.delayed.select({ before }))
        if (time.getTime() > after && isOurs(destination)) return time.getTime();
      return undefined;
    } catch {
      // A custom store without `select`, or a body that can't be decoded, hides the destinations.
      const time = (await broker.delayed.next())?.getTime();
      return time !== undefined && time > after && time < before ? time : undefined;
    }
  };
  return within(PATIENCE, find());
}
