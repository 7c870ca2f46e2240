// How every attempt is built and handed to `fetch`. `pocket-broker/fetch` imports this, so it must not import the main entry.
import type { StoredRequest } from "../../shared/types/request.js";
import { isOffline } from "../../shared/retry-later.js";
import { goesNative, recover205 } from "./capacitor.js";
import { canCheckIntegrity } from "./integrity.js";
import { KEY_HEADER, setKey } from "./key.js";
import { fetchAsOwn } from "./own-attempts.js";
import { type RequestSettings, toHeaders } from "./settings.js";
import { type Call, isCrossOrigin, targetOf } from "./target.js";
import { fetchSettingsOf } from "../../shared/request/to-stored-request.js";

export type Init = RequestInit & { headers: Headers };

/** `fetch` has rejected with `cause`. */
export class Unanswered extends Error {}

export function initOf(stored: StoredRequest): Init {
  const { method, headers, body } = stored;
  return {
    method,
    headers: toHeaders(headers),
    ...fetchSettingsOf(stored),
    ...(body !== undefined && { body }),
  };
}

/** Adds what the option `headers` has given, and the idempotency key. The request's own key stays, unless there is a `retryKey`. */
export function addHeaders(
  { headers, mode }: Init,
  given: Headers,
  settings: RequestSettings,
  id: string,
  retryKey?: string,
): void {
  for (const [name, value] of given) headers.set(name, value);
  const own = headers.get(KEY_HEADER);
  // With "no-cors", the browser would drop it.
  if (own === null && mode !== "no-cors") setKey(headers, retryKey ?? id, settings);
  if (own === null || retryKey === undefined) return;
  const isQuoted = own.startsWith('"') && settings.idempotencyKey === undefined;
  setKey(headers, isQuoted ? `"${retryKey}"` : retryKey, settings);
}

/** Sends a request, and resolves when the head of its response is there. */
export async function send(
  call: Call,
  settings: RequestSettings & { failureText(cause: unknown): string },
  signal: AbortSignal,
  transport: typeof fetchAsOwn = fetchAsOwn,
): Promise<Response> {
  const init: RequestInit = { ...call.init };
  // With these two, the browser reports an answer as a network error, and the request would be repeated. `rejectionOf` checks them.
  if (targetOf(call).redirect === "error") init.redirect = "manual";
  if (init.integrity && canCheckIntegrity()) init.integrity = "";
  const isNative = goesNative(call, settings);
  const start = async (signal: AbortSignal): Promise<Response> => {
    try {
      const sending = transport({ ...call, init: { ...init, signal } }, settings);
      return await (isNative ? sending.catch(recover205) : sending);
    } catch (cause) {
      const what = settings.failureText(cause).replace(/\.$/, "");
      throw new Unanswered(`${what}: ${whyUnanswered(call, isNative)}`, { cause });
    }
  };
  return settings.supervise?.(call, signal, start) ?? start(signal);
}

/** Whether a request that has failed with `error` can't have reached the server. */
export const neverLeft = (error: unknown, wasOffline: boolean): boolean =>
  error instanceof Unanswered && wasOffline && isOffline();

/** Whether the server's CORS rules may forbid the request only because of its idempotency key. */
export const mayForbidKey = (call: Call): boolean =>
  !isOffline() && isCrossOrigin(targetOf(call).url) && new Headers(call.init.headers).has(KEY_HEADER);

/** Browsers tell a script nothing about why a request failed. */
function whyUnanswered(call: Call, isNative: boolean): string {
  if (isOffline()) return "the device is offline.";
  if (isNative || call.init.mode === "no-cors") return "the server can't be reached.";
  if (!isCrossOrigin(targetOf(call).url))
    return "the server can't be reached. It looks the same if the server redirects to another origin that does not allow this page (CORS).";
  const key = mayForbidKey(call)
    ? " Its Access-Control-Allow-Headers must include Idempotency-Key, unless you pass `idempotencyKey: false`."
    : "";
  return `the server can't be reached, or does not allow this page to send the request or to read its answer (CORS).${key} The browser's console says which.`;
}
