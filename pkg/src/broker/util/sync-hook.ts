// How the package and its entry for service workers find each other: by a symbol, since they are bundled apart.
import type { RelaySource } from "../types/outbox.js";

/** What the entry for service workers wants of a broker. */
export interface SyncHook {
  /** What handlers have put off, or what could not be transmitted, waits no longer. Nor do failed messages of `queues`. */
  resume(queues?: readonly string[]): Promise<void>;
  /** Whether something waits that a route of this context could hand over, now or after a failure. */
  isTransmittable(): Promise<boolean>;
  /** The sagas that this broker works on. */
  sagas(): { readonly queue: string; idleHere(): Promise<void> }[];
  /** Whether every message of the queue is on hold, waits for its `after`, or is behind such a one. */
  isAllOnHold(queue: string): Promise<boolean>;
  /** Relays what is staged now. Rejects with the cause if a record stays. */
  relay(source: RelaySource | undefined): Promise<void>;
  /** Every open broker of the origin hears of it, by `critical-error`. */
  warn(source: "recovery" | "relay" | "transmission", error: unknown): void;
}

export const SYNC = Symbol.for("pocket-broker.sync");

/** undefined: it is of another version of the package, or none of ours. */
export function syncHookOf(broker: object): SyncHook | undefined {
  return (broker as { [SYNC]?: SyncHook })[SYNC];
}

export const sagaNames = (broker: object): string[] => syncHookOf(broker)?.sagas().map(({ queue }) => queue) ?? [];
