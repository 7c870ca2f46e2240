// `fetch` resolves even if the server has refused. So a function that only passes its `Response` on has not always succeeded.
import { safely } from "./errors.js";
import { errorKind } from "./retry-later.js";
import { tagOf } from "./tag.js";

export const isResponse = (value: unknown): value is Response => tagOf(value) === "Response";

/** What a `Response` says about its request. The URL stays out, because it may hold a token, and the text is stored. */
export function statusOf({ status, statusText, type }: Response): string {
  if (status === 0) return `The response has the type "${type}", so it does not show that the request has succeeded.`;
  return `The server answered ${`${status} ${statusText}`.trim()}.`;
}

/** `Object.values` skips the holes of a sparse array, which may have billions. */
const itemsOf = (value: unknown): unknown[] => (Array.isArray(value) ? Object.values(value) : [value]);

/** Throws if a function has resolved with its failure. It also looks into an array, as `Promise.all` and `Promise.allSettled` give it. */
export function throwIfFailed(value: unknown): void {
  if (tagOf(value).endsWith("Generator")) throw new TypeError("The function is a generator, so its body has not run.");
  for (const each of itemsOf(value).flatMap(itemsOf)) {
    const settled = safely(() => asSettled(each));
    if (settled?.status === "rejected") throw settled.reason;
    const result: unknown = settled ? settled.value : each;
    if (isResponse(result) && !result.ok) throw new Error(statusOf(result));
    // A `throw` was forgotten.
    if (tagOf(result) === "Error" && errorKind(result) !== "ordinary") throw result;
  }
}

/** The value, if it is an entry from `Promise.allSettled`. Data such as `{ status: "rejected", reason: "No funds" }` is none. */
function asSettled(value: unknown): PromiseSettledResult<unknown> | undefined {
  if (tagOf(value) !== "Object") return undefined;
  const entry = value as PromiseSettledResult<unknown>;
  const isRejection = entry.status === "rejected" && /^(Error|DOMException)$/.test(tagOf(entry.reason));
  return entry.status === "fulfilled" || isRejection ? entry : undefined;
}

/** What a function has resolved with, once the promises in it have too. `messages.map(send)` is an array of them. */
export function awaited(value: unknown): unknown {
  const hasPromise = Array.isArray(value) && itemsOf(value).some((each) => tagOf(each) === "Promise");
  return hasPromise ? Promise.all(value) : value;
}

/** The result of a handler or a step. A `Response` is only a verdict: it throws, or counts as no result. */
export function resultOf(value: unknown): unknown {
  throwIfFailed(value);
  const items = itemsOf(value);
  return items.length > 0 && items.every(isResponse) ? undefined : value;
}
