// What the entry `pocket-broker/outbox` and the relay agree on. All of it is covered by the storage promise.

/** The format that this build writes. A relay leaves a record of a higher format in its store. */
export const FORMAT = 1;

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
  /** The body is a value that a relay found in the store, and that was no staged record. */
  isForeign?: true;
}

/** A value of a staging store. It has one field, so that none can be mistaken for the store's in-line key. */
export interface StagedValue { pocketBroker: Staged }

export function stagedValue(queue: string, body: unknown, options: unknown): StagedValue {
  return { pocketBroker: { format: FORMAT, messageId: crypto.randomUUID?.() ?? uuid(), stagedAt: Date.now(), queue, body, options } };
}

/** A random UUID, for pages on plain HTTP, which have no `crypto.randomUUID`. */
function uuid(): string {
  const random = crypto.getRandomValues(new Uint8Array(36));
  return "xxxxxxxx-xxxx-4xxx-yxxx-xxxxxxxxxxxx".replace(/[xy]/g, (digit: string, at: number): string => {
    const bits = (random[at] as number) & 15;
    return (digit === "x" ? bits : 8 | (bits & 3)).toString(16);
  });
}
