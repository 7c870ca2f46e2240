// What the entry `pocket-broker/outbox` and the relay agree on. All of it is covered by the storage promise.
import { uuid } from "./uuid.js";

/** The newest format. A relay leaves a record of a higher one in its store. Only a record with `after` has format 2, so that older relays take all others. */
export const FORMAT = 2;

/** The most keys in one `after`. */
export const MOST_DEPENDENCIES = 64;

/** The BroadcastChannel that tells relays to read their stores. */
export const CHANNEL = "pocket-broker:staged";

/** The object store of `openOutbox`. */
export const OUTBOX_STORE = "staged";

/** The database of `openOutbox`. */
export const outboxDatabase = (broker: string): string => `pocket-broker:outbox:${broker}`;

/** A staged message. */
export interface Staged {
  format: number;
  messageId: string;
  /** Epoch milliseconds. */
  stagedAt: number;
  queue: string;
  body: unknown;
  options: unknown;
  /** A relay wrote it for the error queue. The body is the notice of a lost record or, from an older build, a value that was no staged record. */
  isForeign?: true;
}

/** A value of a staging store. It has one field, so that none can be mistaken for the store's in-line key. */
export interface StagedValue { pocketBroker: Staged }

export function stagedValue(queue: string, body: unknown, options: { after?: unknown } | undefined): StagedValue {
  return { pocketBroker: { format: options?.after ? FORMAT : 1, messageId: uuid(), stagedAt: Date.now(), queue, body, options } };
}
