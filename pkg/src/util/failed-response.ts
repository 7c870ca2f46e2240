// `fetch` resolves even if the server has refused. So a function that only passes its `Response` on has not always succeeded.
import { tagOf } from "./tag.js";

export const isResponse = (value: unknown): value is Response => tagOf(value) === "Response";

/** What a `Response` says about its request. The URL stays out, because it may hold a token, and the text is stored. */
export function statusOf({ status, statusText, type }: Response): string {
  if (status === 0) return `The response is ${type}, so it does not show that the request has succeeded.`;
  return `The server answered ${`${status} ${statusText}`.trim()}.`;
}

/** Throws for a `Response` that is not ok. It also looks into an array, as `Promise.all` gives it. */
export function throwIfFailed(value: unknown): void {
  const values: unknown[] = Array.isArray(value) ? value : [value];
  const failed = values.find((each): each is Response => isResponse(each) && !each.ok);
  if (failed !== undefined) throw new Error(statusOf(failed));
}

/** The result of a handler or a step. A `Response` is only a verdict: it throws, or counts as no result. */
export function resultOf(value: unknown): unknown {
  throwIfFailed(value);
  if (Array.isArray(value) && value.length > 0 && value.every(isResponse)) return undefined;
  return isResponse(value) ? undefined : value;
}
