// What is stored about a request, from the call until the engine has finished it. The storage promise covers it.
import { retryAfter } from "../http/answer.js";
import type { StoredAnswer, StoredResponse } from "../http/stored-answer.js";
import type { StoredRequest } from "../../shared/types/request.js";
import type { PendingFilter, Reason } from "../../broker/index.js";

/** A body of so many bytes gets commits of its own, because there may be no room for it. */
export const LARGE_BODY = 8_192;
/** Text of so many characters is too long to keep both in its record and in the engine. */
const LONG_TEXT = 65_536;
/** For how many milliseconds the outcome of a request is kept. */
export const KEEP_OUTCOMES = 86_400_000;

/** One tab's sole right to send a request. Instants are epoch milliseconds. */
export interface Lease {
  /** It names the Web Lock. Default, for a direct attempt: the request's id. */
  id?: string;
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
  request: StoredRequest;
  /** `request` lacks its body. */
  isLarge: boolean;
  lease?: Lease | undefined;
  /** How many early attempts have begun, and how often `retry` has ended a failure. A tab compares it to learn whether another has taken a lease since. */
  tries?: number;
  /** When the lease of the last attempt began. */
  triedAt?: number;
  /** For the engine to judge. */
  answer?: StoredAnswer | undefined;
  /** The table of `replay` calls `answer` done. */
  isDone?: boolean;
  /** `cancel` has found it with a lease. It is removed when that ends, unless it is done. */
  isCancelled?: boolean;
  mayBeApplied: boolean;
  lastError: string | null;
  /** The kind of `lastError`. Builds up to 0.3.0 stored none. */
  reason?: Reason | undefined;
  /** The headers `Retry-After` and `Date` of the last answer, and when it came. */
  retryAfter?: { value: string; date: string; at: number } | undefined;
  /** As in `Past`, of the attempts without the engine. The engine adds `serverFailures` to its own count. */
  refusedSince?: number | undefined;
  serverFailures?: number;
  /** The message's headers when it last failed for good. They stay after a retry. */
  failure?: Record<string, string> | undefined;
}

export type NewRecord = Pick<RequestRecord, "id" | "key" | "lane" | "request">;

/** What is left of a request that was done or cancelled without the engine, until the engine stores its outcome. */
export interface Done extends Pick<RequestRecord, "order" | "id" | "key"> {
  at: number;
  /** A cancelled one has `mayBeApplied` instead. */
  answer?: StoredResponse;
  mayBeApplied?: boolean;
}

/** How far the hand-over to the engine has come. */
export type Stage = "queued" | "offered" | "relayed";

/** The stage, unless a tab has a lease. pkg/src/README.md has the diagram. */
export type Phase = "direct" | "sending" | Stage;

export interface Entry {
  record: RequestRecord;
  stage: Stage;
}

export interface Listed extends RequestRecord {
  phase: Phase;
}

/** IndexedDB can't index null. */
export const laneOf = (key: string | null): string => JSON.stringify(key);

export const isLeased = ({ phase }: Listed): boolean => phase === "direct" || phase === "sending";

export const awaitsEngine = ({ phase }: Listed): boolean => phase === "queued" || phase === "offered";

export const isRelayed = ({ phase }: Listed): boolean => phase === "relayed";

export const isBacklog = ({ phase }: Listed): boolean => phase !== "direct";

export const isSelected = ({ id, key }: RequestRecord, filter: PendingFilter): boolean =>
  id === (filter.messageId ?? id) && key === (filter.key ?? key);

export const isFailed = ({ lane }: RequestRecord): boolean => lane === undefined;

/** The changes to the record of a failed request that is sent again. */
export const retried = ({ key, failure, answer }: RequestRecord): Partial<RequestRecord> => ({
  lane: laneOf(key),
  lastError: null,
  reason: undefined,
  // There may have been no room to store the end of its attempt.
  lease: undefined,
  failure,
  answer,
});

export const isCallerWaiting = ({ lease }: RequestRecord): boolean =>
  lease !== undefined && Date.now() < lease.queuedAt;

/** The milliseconds that are left of the pause that the last answer asked for. */
export function pauseLeft({ retryAfter: asked }: RequestRecord): number {
  if (asked === undefined) return 0;
  const wait = retryAfter(new Headers({ "retry-after": asked.value, date: asked.date }), asked.at) ?? 0;
  // The clock may have been set back since the answer.
  return wait - Math.abs(Date.now() - asked.at);
}

/** A request as its record has it. `unsent` shows that without the engine, and applications parse its text. */
export function listable(request: StoredRequest): Pick<RequestRecord, "request" | "isLarge"> {
  const { body, ...head } = request;
  const isLarge = sizeOf(request) >= (typeof body === "string" ? LONG_TEXT : LARGE_BODY);
  return { request: isLarge ? head : request, isLarge };
}

/** About how many bytes a body has. */
export function sizeOf({ body = "" }: StoredRequest): number {
  return typeof body === "string" ? body.length : "size" in body ? body.size : body.byteLength;
}
