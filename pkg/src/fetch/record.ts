// What is stored about a request, from the call until the engine has finished it. The storage promise covers it.
import type { StoredRequest } from "../types/http.js";

/** The calling tab's sole right to send a request. Instants are epoch milliseconds. */
export interface Lease {
  since: number;
  /** Its length in milliseconds. */
  ms: number;
  /** The tab holds a Web Lock, so the lease also ends with the tab. */
  hasLock: boolean;
  /** When the caller gets "queued"; 0 once it has. */
  queuedAt: number;
}

export interface RequestRecord {
  /** The store's auto-increment key. */
  order: number;
  /** The message id, and the default idempotency key. */
  id: string;
  key: string | null;
  /** `laneOf(key)`. A request has none while it is failed, because it then holds up no other. */
  lane?: string | undefined;
  /** Without its body if that is large. */
  request: StoredRequest;
  isLarge: boolean;
  lease?: Lease | undefined;
  mayBeApplied: boolean;
  lastError: string | null;
  /** The headers `Retry-After` and `Date` of the direct attempt's answer, and when it came. */
  retryAfter?: { value: string; date: string; at: number } | undefined;
  /** The message's headers when it last failed for good. They stay after a retry. */
  failure?: Record<string, string>;
}

export type NewRecord = Pick<RequestRecord, "id" | "key" | "lane" | "request">;

/**
 * - "direct": the calling tab has the lease, and the caller is waiting.
 * - "late": the tab still has the lease, but the caller has got "queued".
 * - "queued": it waits for the hand-over to the engine.
 * - "relayed": the engine has it.
 */
export type Phase = "direct" | "late" | "queued" | "relayed";

export interface Listed extends RequestRecord {
  phase: Phase;
}

/** IndexedDB can't index null. */
export const laneOf = (key: string | null): string => JSON.stringify(key);

export const isLeased = ({ phase }: Listed): boolean => phase === "direct" || phase === "late";

export const isBacklog = ({ phase }: Listed): boolean => phase !== "direct";

export const isFailed = ({ lane }: RequestRecord): boolean => lane === undefined;

export const isCallerWaiting = ({ lease }: RequestRecord): boolean =>
  lease !== undefined && Date.now() < lease.queuedAt;

/** About how many bytes a body has. */
export function sizeOf({ body = "" }: StoredRequest): number {
  return typeof body === "string" ? body.length : "size" in body ? body.size : body.byteLength;
}
