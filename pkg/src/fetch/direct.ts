// The direct attempt: the one request that the calling tab sends without the engine.
import { fileOf } from "../http/capacitor-file.js";
import { KEY_HEADER, setKey } from "../http/key.js";
import { timeToUpload } from "../http/settings.js";
import { fetchSettingsOf } from "../http/to-stored-request.js";
import type { StoredRequest } from "../types/http.js";
import { unlessAborted } from "../util/abort.js";
import { isOffline } from "../util/retry-later.js";
import { report } from "../util/unheard.js";
import { within } from "../util/waiting.js";
import type { Answer } from "./host.js";
import { type RequestRecord, sizeOf } from "./record.js";
import { failureText, type Settings } from "./settings.js";

/** After these answers the request is queued. The caller gets any other. */
const TRY_LATER = [408, 429, 502, 503, 504];
const CORS =
  "the server can't be reached, or does not allow this page (CORS). Its Access-Control-Allow-Headers must include Idempotency-Key.";

/** One call of `fetch` that matches. */
export interface Write {
  id: string;
  request: Request;
  init: RequestInit | undefined;
  settings: Settings;
}

export interface Attempted {
  answer?: Answer;
  /** The answer is for the caller. */
  isFinal?: boolean;
  /** What to store if the request is queued. */
  changes: Partial<RequestRecord>;
}

export const UNSENT: Attempted = { changes: { mayBeApplied: false } };

/** The time limit of an attempt, in milliseconds. */
export const limitOf = ({ timeout, isTimeoutGiven }: Settings, request: StoredRequest): number =>
  timeout + (isTimeoutGiven ? 0 : timeToUpload(sizeOf(request)));

/** The headers that `replay` would send, except that the caller's `Authorization` stays. */
export async function headersFor({ id, request, settings }: Write): Promise<Headers> {
  const headers = new Headers(request.headers);
  const given = await settings.headers(request.url, request);
  if (headers.has("authorization") && !given.has("authorization")) {
    report("`headers` has no Authorization header", request.url, "If this request is queued, it is sent without one.");
  }
  for (const [name, value] of given) if (name !== "authorization" || !headers.has(name)) headers.set(name, value);
  if (!headers.has(KEY_HEADER)) setKey(headers, id, settings);
  return headers;
}

/** Never rejects. `maySend` is asked at the last moment, because the page may have been frozen since the request was stored. */
export async function attempt(
  write: Write,
  stored: StoredRequest,
  abort: AbortController,
  maySend: () => boolean,
): Promise<Attempted> {
  const { request, settings } = write;
  const { fetch: send } = settings;
  const limit = limitOf(settings, stored);
  let isSent = false;
  const exchange = async (): Promise<Attempted> => {
    const sent = await headersFor(write);
    if (abort.signal.aborted || !maySend()) return UNSENT;
    isSent = true;
    const wasOffline = isOffline();
    try {
      return answered(
        { response: await send(request.url, { ...initOf(write, stored), headers: sent, signal: abort.signal }), sent },
        request,
      );
    } catch (cause) {
      abort.signal.throwIfAborted();
      const mayBeCors =
        !isOffline() && sent.has(KEY_HEADER) && new URL(request.url).origin !== globalThis.location?.origin;
      if (mayBeCors) report("A request to another origin was queued", cause, `Either ${CORS}`);
      const why = mayBeCors ? CORS : isOffline() ? "the device is offline." : "the server can't be reached.";
      return { changes: { mayBeApplied: !(wasOffline && isOffline()), lastError: `${failureText(cause)}: ${why}` } };
    }
  };
  try {
    return await within(limit, unlessAborted(exchange(), abort.signal));
  } catch (cause) {
    abort.abort(cause);
    const lastError = isSent
      ? `The answer took longer than \`timeout\`, ${limit} ms.`
      : `Its headers could not be made (${failureText(cause)}).`;
    return { changes: { mayBeApplied: isSent, lastError } };
  }
}

/** It has the stored body, so that a server which compares the attempts of a key finds the same bytes. */
export function initOf({ request, init }: Write, stored: StoredRequest): RequestInit {
  const { method, mode, keepalive, integrity, referrer } = request;
  let { body = null } = stored;
  if (body && typeof body !== "string" && "CapacitorWebFetch" in globalThis)
    body = fileOf(body, stored.headers["content-type"] ?? "");
  return {
    ...init,
    ...fetchSettingsOf(stored),
    method,
    keepalive,
    integrity,
    referrer,
    ...(mode !== "navigate" && { mode }),
    body,
  };
}

function answered(answer: Answer, request: Request): Attempted {
  const { status, headers, url } = answer.response;
  // Native replacements for `fetch` set `url`, but never `redirected`.
  const redirected =
    answer.response.redirected || (Object.hasOwn(answer.response, "url") && !!url && url !== request.url.split("#")[0]);
  const value = headers.get("retry-after");
  const mayBeRunning = status === 423 || (status === 409 && value !== null);
  const mayBeApplied = status < 400 || status >= 500 || redirected || mayBeRunning;
  // Any refusal may ask for a pause, because the request is queued if the answer is late. Another tab may then send it.
  const retryAfter =
    value === null || status < 400 ? undefined : { value, date: headers.get("date") ?? "", at: Date.now() };
  const isFinal = !TRY_LATER.includes(status);
  const lastError = isFinal && !retryAfter ? null : `The server answered ${status}.`;
  return { answer, isFinal, changes: { mayBeApplied, lastError, retryAfter } };
}
