// One pull request to a consumer. The client's `consume` would ask for a fixed amount, however slow the link is.
import type { Consumer, ConsumerMessages, JsMsg } from "@nats-io/jetstream";
import { sleep } from "../shared/waiting.js";
import { type Link, TIMEOUT } from "./link.js";
import type { Limit } from "./pull-size.js";

/** The most messages of one pull. The client sets this number for every pull that is limited by bytes. */
const BATCH = 100;
/** How long the server keeps a pull open, in milliseconds. */
const EXPIRES = 30_000;
/** How long a stopped pull waits for the messages that are on their way. */
const DRAINED = 2_000;
/** The status with which the server ends a pull early, for example because the next message does not fit. */
const CONFLICT = 409;

/** What the client has no documented way to do. */
type Messages = ConsumerMessages & {
  sub?: { drain?(): Promise<void> };
  pending?: { bytes: number };
  clearTimers?(): void;
};

export interface Pull {
  readonly limit: Limit;
  readonly signal: AbortSignal;
  take(message: JsMsg): void;
}

/** Resolves with whether the next message did not fit. Rejects if the pull is refused or the connection breaks. */
export async function pull(consumer: Consumer, link: Link, { limit, signal, take }: Pull): Promise<boolean> {
  const isByBytes = "max_bytes" in limit;
  const messages: Messages = await consumer.fetch({ ...limit, expires: EXPIRES });
  // The client gives up when it misses heartbeats, but they may only be queued behind a large message.
  messages.clearTimers?.();
  const stop = (): void => void drain(messages);
  signal.addEventListener("abort", stop);
  if (signal.aborted) stop();
  const conflict = conflictOf(messages);
  let count = 0;
  const reading = async (): Promise<void> => {
    for await (const message of messages) {
      take(message);
      count += 1;
      // The server may end a pull without a status when it has reached one of its two limits.
      if (isByBytes && (count === BATCH || messages.pending?.bytes === 0)) void messages.close();
    }
  };
  try {
    await link.answer(reading(), EXPIRES + TIMEOUT);
    return false;
  } catch (error) {
    if ((error as { code?: unknown }).code !== CONFLICT) throw error;
    const type = await conflict;
    // A limit on bytes may be what the server objects to. The next pull has none.
    if (isByBytes && type !== "consumer_deleted") return true;
    if (type !== "exceeded_limits") throw error;
    const advice = "create the consumer with a higher limit, such as max_waiting, or have fewer readers";
    throw new Error(`the NATS server refuses the pull (${(error as Error).message}): ${advice}`, { cause: error });
  } finally {
    signal.removeEventListener("abort", stop);
    void messages.close();
  }
}

/** Conflicts share their status. The client's events tell these two apart. */
async function conflictOf(messages: Messages): Promise<"consumer_deleted" | "exceeded_limits" | undefined> {
  for await (const { type } of messages.status())
    if (type === "consumer_deleted" || type === "exceeded_limits") return type;
  return undefined;
}

/** Asks for no more. What the server has sent meanwhile still comes: otherwise it would wait for the server's ack timeout. */
async function drain(messages: Messages): Promise<void> {
  const late = new AbortController();
  try {
    await Promise.race([messages.sub?.drain?.(), sleep(DRAINED, late.signal)]);
  } catch {
    // Without a connection nothing comes any more.
  }
  late.abort();
  await messages.close();
}
