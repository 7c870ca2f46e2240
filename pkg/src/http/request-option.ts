// The option `request` of `replay`: the Request that it gets, and the call for one that it returns.
import { bytesOf } from "../body/blobs.js";
import type { Call } from "./call.js";
import { withBoundary } from "./multipart.js";
import { blobOf, fetchSettingsOf, LARGE } from "./to-stored-request.js";

/** A Request in Firefox has no `body`, so there `new Request(url, request)` makes one without it. */
const dropsBodies = (): boolean => !("body" in Request.prototype);

/** A Request that keeps its body as the second argument of `new Request`, in every browser. So do its clones. */
export function requestFor(url: string, init: RequestInit): Request {
  const withBody = (request: Request): Request => Object.defineProperties(request, {
    body: { value: init.body },
    // `new Request` for the reason given at `blobOf`.
    clone: { value: (): Request => withBody(new Request(Request.prototype.clone.call(request))) },
  });
  const request = new Request(url, init);
  return init.body !== undefined && dropsBodies() ? withBody(request) : request;
}

/** Reads the body first: it may be a stream, which browsers can't upload to every server, and whose size the time limit needs. */
export async function callInstead(request: Request, stored: RequestInit, defaults: [string, string][], messageId: string, signal: AbortSignal): Promise<Call> {
  const given = await blobOf(request);
  if (hasLostBody(request, stored)) {
    throw new TypeError("The Request from `request` has no body, so it was not sent. This browser drops the body of a Request that is the second argument of "
      + "`new Request`. Pass `{ method, headers, body }` instead, with `body: \"\"` to send none.");
  }
  const headers = new Headers(request.headers);
  const blob = await withBoundary(given, headers, `pocket-broker-${messageId}`, new Headers(stored.headers).get("Content-Type") ?? "", signal);
  const body = blob.size >= LARGE ? blob : await bytesOf(blob);
  for (const [name, value] of defaults) if (!headers.has(name)) headers.set(name, value);
  const { url, method, mode } = request;
  return { input: url, init: { method, headers, ...fetchSettingsOf(request), ...(mode !== "cors" && mode !== "navigate" && { mode }), ...(blob.size > 0 && { body }) } };
}

/**
 * Call it after reading the request: `bodyUsed` is then false only if it has no body, not even an empty one.
 * If the callback has changed the method or removed Content-Type, it has left out the body on purpose.
 */
function hasLostBody({ bodyUsed, method, headers }: Request, stored: RequestInit): boolean {
  if (bodyUsed || stored.body === undefined || !dropsBodies()) return false;
  return method === stored.method && (headers.has("Content-Type") || !new Headers(stored.headers).has("Content-Type"));
}
