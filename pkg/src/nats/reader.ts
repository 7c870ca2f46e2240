// Reads one queue of the server for as long as it is listened to.
import type { Consumer, JsMsg } from "@nats-io/jetstream";
import { doubled, sleep } from "../util/waiting.js";
import { BROKEN, type Link } from "./link.js";
import { pull } from "./pull.js";
import { Window } from "./window.js";

const RETRY = 1_000;
const SLOWEST_RETRY = 30_000;
/** A pull asks for about so many milliseconds of downloads. The link is idle for a round trip after each. */
const PULL_PERIOD = 2_000;
/** Handling takes round trips, which queue behind the downloads. So much may wait for it before the reader stops pulling. */
const MOST_WAITING = 500;
const WAITING_BYTES = 4 * 1024 * 1024;
/** Well within the time after which the server takes a reader for dead. */
const SIGN_OF_LIFE = 10_000;

export interface Reading {
  readonly link: Link;
  open(): Promise<Consumer>;
  /** Deals with messages: one call at a time, with all that have come by then. Must not reject. */
  handle(messages: JsMsg[]): Promise<void>;
  /** Told what went wrong; it goes on by itself. */
  report(error: unknown): void;
  /** Throws when there is no point in going on. */
  check(): void;
}

/** Resolves when the signal has aborted and what is in hand has been dealt with. Rejects when there is no point in going on. */
export async function readOn(reading: Reading, signal: AbortSignal): Promise<void> {
  for (let failures = 0; !signal.aborted;) {
    try {
      const consumer = await reading.open();
      failures = 0;
      await inBatches(consumer, reading, signal);
    } catch (error) {
      if (signal.aborted) return;
      reading.check();
      if ((error as Error | undefined)?.name === BROKEN) {
        await reading.link.restored(signal);
        continue;
      }
      reading.report(error);
    }
    await sleep(doubled(RETRY, failures, SLOWEST_RETRY), signal);
    failures += 1;
  }
}

/** Pulls the next messages while the last are handled. */
async function inBatches(consumer: Consumer, { link, handle, check }: Reading, signal: AbortSignal): Promise<void> {
  const window = new Window(PULL_PERIOD);
  let waiting: JsMsg[] = [];
  let inHand: JsMsg[] = [];
  let handled = Promise.resolve();
  /** Resolves when `waiting` is taken in hand. */
  let taken = handled;
  const handleWaiting = async (): Promise<void> => {
    inHand = waiting;
    waiting = [];
    if (!signal.aborted) await handle(inHand);
    // So that another context gets them at once.
    else for (const message of inHand) quietly(() => message.nak());
    inHand = [];
  };
  const take = (message: JsMsg): void => {
    window.add(message.data.length);
    if (waiting.push(message) > 1) return;
    taken = handled;
    handled = handled.then(handleWaiting);
  };
  const alive = setInterval(() => {
    for (const message of [...inHand, ...waiting]) quietly(() => message.working());
  }, SIGN_OF_LIFE);
  try {
    // A pull that brought nothing may have been too small for the next message.
    for (let count = 0; !signal.aborted;) {
      count = await pull(consumer, link, { bytes: count > 0 ? window.size() : undefined, signal, take });
      if (!signal.aborted) check();
      if (waiting.length >= MOST_WAITING || waiting.reduce((sum, { data }) => sum + data.length, 0) > WAITING_BYTES) await taken;
    }
  } finally {
    await handled;
    clearInterval(alive);
  }
}

/** Tells the server what became of a message. Where the connection is gone, the server will hand the message out again by itself. */
export function quietly(tell: () => void): void {
  try {
    tell();
  } catch {
    // As above.
  }
}
