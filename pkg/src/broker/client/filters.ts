import { describe, flag, instant, items, keyText, number, oneOf, options, text, whole } from "../../shared/check.js";
import { invalid } from "../../shared/errors.js";
import type { RawArchiveFilter, RawDelayedFilter, RawEndpointFilter, RawFailedFilter, RawFilter, RawOutcomeFilter, RawPendingFilter } from "../wasm/raw.js";
import { conversationHandle, groupOrHandle } from "./refs.js";

const STATES = ["SO", "SI", "CO", "DI", "DO", "ER", "CD"] as const;
const PENDING_STATES = ["ready", "delayed", "retrying", "failed"] as const;

function statuses(value: unknown, argument: string): number[] {
  const list: unknown[] = Array.isArray(value) ? items(value, argument) : [value];
  return list.map((status, index) => {
    if (status === 0 || status === 1 || status === 2 || status === 3 || status === 4) return status;
    const given = typeof status === "number" ? status : describe(status);
    throw invalid(argument, `must be 0, 1, 2, 3 or 4, or an array of them, ${Array.isArray(value) ? `but item ${index} is` : "not"} ${given}`);
  });
}

/** Orders are whole numbers from 0 on: any number has a place among them. */
function from(value: unknown, argument: string): number | undefined {
  const after = number(value, argument);
  if (Number.isNaN(after)) throw invalid(argument, "must be a number, not NaN");
  return after < 0 ? undefined : after;
}

const ROW = {
  status: statuses, conversation: conversationHandle, group: text, key: keyText, messageType: text, after: from,
  limit: (limit: unknown, argument: string) => (limit === Infinity ? undefined : whole(limit, argument, 0)), reverse: flag,
};

export function rowFilter(value: unknown): RawFilter {
  return options(value, "filter", ROW);
}

export function retainedFilter(value: unknown): RawFilter {
  return options(value, "filter", { conversation: conversationHandle, group: groupOrHandle, messageType: text, reverse: flag });
}

export function archiveFilter(value: unknown): RawArchiveFilter {
  return options(value, "filter", { ...ROW, queue: text, conversationId: text, enqueuedSince: instant, enqueuedBefore: instant });
}

export function endpointFilter(value: unknown): RawEndpointFilter {
  return options(value, "filter", {
    service: text, state: (state, argument) => oneOf(state, argument, STATES), group: text, conversationId: text, createdBefore: instant,
  });
}

export function groupFilter(value: unknown): { service?: string } {
  return options(value, "filter", { service: text });
}

export function failedFilter(value: unknown): RawFailedFilter {
  return options(value, "filter", { messageId: text, key: keyText, failedQueue: text, failedBefore: instant, limit: ROW.limit });
}

export function pendingFilter(value: unknown): RawPendingFilter {
  return options(value, "filter", { key: keyText, messageId: text, state: (state, argument) => oneOf(state, argument, PENDING_STATES) });
}

export function outcomeFilter(value: unknown): RawOutcomeFilter {
  return options(value, "filter", { key: keyText, messageId: text });
}

/** For calls that change messages: a field without a value is a mistake, and must not select more of them. */
function refuseUnset(value: unknown, isHarmless: (name: string, given: null | undefined) => boolean): void {
  for (const [name, given] of Object.entries(value ?? {})) {
    if ((given === undefined || given === null) && !isHarmless(name, given)) throw invalid(`filter.${name}`, "has no value, so nothing was changed. To select every message, pass {}");
  }
}

export function retryFilter(value: unknown): RawPendingFilter {
  const filter = pendingFilter(value);
  // A row without a key gives `{ key: null, messageId }`.
  refuseUnset(value, (name, given) => name === "key" && given === null && filter.messageId !== undefined);
  return filter;
}

export function cancelFilter(value: unknown): RawPendingFilter {
  if (value === undefined || value === null) throw invalid("filter", "is missing: pass { key }, { messageId }, { state }, or {} to cancel every message");
  return retryFilter(value);
}

/** The filter of `returnToSource`. */
export function redriveFilter(value: unknown): RawFailedFilter {
  const filter = failedFilter(value);
  // An id selects one message, whatever is missing beside it.
  refuseUnset(value, () => filter.messageId !== undefined);
  return filter;
}

export function discardFilter(value: unknown): RawFailedFilter {
  if (value === undefined || value === null) throw invalid("filter", "is missing: pass { messageId }, { failedQueue }, or {} to discard every failed message");
  return redriveFilter(value);
}

export function delayedFilter(value: unknown): RawDelayedFilter {
  return options(value, "filter", { destination: text, before: instant, limit: ROW.limit });
}

export function transmissionFilter(value: unknown): { conversation?: string } {
  return options(value, "filter", { conversation: conversationHandle });
}
