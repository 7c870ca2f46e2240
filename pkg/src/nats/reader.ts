// Reads one queue of the server for as long as it is listened to.
import type { Consumer, JsMsg } from "@nats-io/jetstream";
import { doubled, sleep } from "../shared/waiting.js";
import { isBroken, type Link } from "./link.js";
import { pull } from "./pull.js";
import { PullSize } from "./pull-size.js";
import { SMALLEST } from "./window.js";

const RETRY = 1_000;
const SLOWEST_RETRY = 30_000;
/** Handling takes round trips, which queue behind the downloads. So much may wait for it before the reader stops pulling. */
const MOST_WAITING = 500;
const WAITING_BYTES = 4 * 1024 * 1024;
/** Well within the consumer's `ack_wait`, after which the server delivers a message again. */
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
  let failures = 0;
  // That the consumer opens shows nothing: the server may still refuse every pull.
  const served = (): void => { failures = 0; };
  while (!signal.aborted) {
    try {
      await inBatches(await reading.open(), reading, signal, served);
    } catch (error) {
      if (signal.aborted) return;
      reading.check();
      if (isBroken(error)) {
        await reading.link.restored(signal);
        continue;
      }
      reading.report(error);
    }
    await sleep(doubled(RETRY, failures, SLOWEST_RETRY), signal);
    failures += 1;
  }
}

/** Pulls the next messages while the last are handled. Calls `served` when a message comes, or a pull has run its time. */
async function inBatches(consumer: Consumer, { link, handle, check }: Reading, signal: AbortSignal, served: () => void): Promise<void> {
  const size = new PullSize((await consumer.info(true)).num_ack_pending > 0);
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
    served();
    size.received(message.data.length);
    if (message.data.length > SMALLEST) link.watchdog.largeArrived();
    if (waiting.push(message) > 1) return;
    taken = handled;
    handled = handled.then(handleWaiting);
  };
  const alive = setInterval(() => {
    for (const message of [...inHand, ...waiting]) quietly(() => message.working());
  }, SIGN_OF_LIFE);
  try {
    while (!signal.aborted) {
      const began = performance.now();
      const pulling = pull(consumer, link, { limit: size.next(), signal, take });
      const isFull = await (size.expectsLarge ? link.watchdog.expectLarge(pulling) : pulling);
      size.ended(isFull);
      if (!isFull) served();
      if (!signal.aborted) check();
      // A message that took long may be due for redelivery, unless it is acknowledged before the next pull.
      if (performance.now() - began > 2 * SIGN_OF_LIFE) await handled;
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
