// What the entry `pocket-broker/outbox` and the relay agree on. All of it is covered by the storage promise.
import { uuid } from "../../shared/uuid.js";
import { STAGING_OBSERVERS, STAGING_TIME } from "../../shared/symbols.js";

// A relay leaves a record of a format that it does not know in its store. Only a record with `after` has format 2, so that older relays take all others.
/** The format of a cancel. */
export const CANCEL = 3;
/** A message of `broker.enqueue`, whose body is validated already and may be packed. */
export const CHECKED = 4;
/** The newest format: a message of a conversation. */
const SEND = 5;

/** The most keys in one `after`. */
export const MOST_DEPENDENCIES = 64;

/** The BroadcastChannel that tells relays to read their stores. */
export const CHANNEL = "pocket-broker:staged";

/** The object store of `openOutbox`. */
export const OUTBOX_STORE = "staged";

/** The database of `openOutbox`. */
export const outboxDatabase = (broker: string): string => `pocket-broker:outbox:${broker}`;

/** The database for `broker.enqueue` in a page that is being left. Its object store has the same name. */
export const leavingDatabase = (broker: string): string => `pocket-broker:leaving:${broker}`;

/** The start of the keys in localStorage that hold copies of its records. */
export const leavingPrefix = (broker: string): string => leavingDatabase(`${JSON.stringify(broker)}:`);

/** A staged message or cancel. */
export interface Staged {
  format: number;
  messageId: string;
  /** By `stagingTime`. */
  stagedAt: number;
  /** Absent in format 5. */
  queue?: string;
  body: unknown;
  options: unknown;
  /** "cancel" in format 3, where `options` has the key. "send" in format 5. */
  action?: "cancel" | "send";
  /** In format 5: the handle of the sending endpoint. */
  conversation?: string;
  messageType?: string;
  /** In format 5: the body is validated already. */
  isChecked?: true;
  /** In formats 4 and 5, unless the body is stored as it is: how it was packed, as by a codec, and its size before that. */
  packed?: { packing: number; size: number };
  /** A relay wrote it for the error queue. The body is the notice of a lost record or, from an older build, a value that was no staged record. */
  isForeign?: true;
}

/** A value of a staging store. It has one field, so that none can be mistaken for the store's in-line key. */
export interface StagedValue {
  pocketBroker: Staged;
}

/** Epoch milliseconds. The fraction orders the records and cancels of one millisecond in this context. It is kept in a global, because the entries are bundled apart. */
function nextTime(start: number, step: number): number {
  const shared = globalThis as { [STAGING_TIME]?: number };
  const now = Date.now();
  const last = shared[STAGING_TIME] as number;
  shared[STAGING_TIME] = Math.max(Math.floor(last) === now ? last : now, now + start) + step;
  return shared[STAGING_TIME];
}

/** `broker`: the record is for the store of `openOutbox`. A record that Rust stages is not passed. */
export type StagingObserver = (messageId: string, broker?: string, staged?: Staged) => void;

/** What each call of `stage` in this context tells at once. */
export function stagingObservers(): Set<StagingObserver> {
  const shared = globalThis as { [STAGING_OBSERVERS]?: Set<StagingObserver> };
  shared[STAGING_OBSERVERS] ??= new Set();
  return shared[STAGING_OBSERVERS];
}

/** The time of a record. It is in the second half of the millisecond, so a cancel in another context spares it, unless that context has also staged then. */
const stagingTime = (): number => nextTime(0.5, 0);

/** The time of a cancel: later than that of every record so far, and not later than that of the next. */
export const cancelTime = (): number => nextTime(0, 1 / 2_048);

export function stagedValue(queue: string, body: unknown, options: Record<string, unknown> | undefined): StagedValue {
  return {
    pocketBroker: {
      format: options?.["after"] ? 2 : 1,
      messageId: uuid(),
      stagedAt: stagingTime(),
      queue,
      body,
      options,
    },
  };
}

export function stagedSend(conversation: string, messageType: string, body: unknown, options: unknown): StagedValue {
  const own = { action: "send", conversation, messageType, body, options } as const;
  return { pocketBroker: { format: SEND, messageId: uuid(), stagedAt: stagingTime(), ...own } };
}
