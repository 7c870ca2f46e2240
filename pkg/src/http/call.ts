// One request: its turn, its time, its answer.
import { describe, LONGEST_TIMER } from "../util/check.js";
import type { Arrived } from "./answer.js";
import { goesNative, recover205, withRedirect } from "./capacitor.js";
import { inTurn, uploadSucceeded, uploadTimedOut, type Upload } from "./uploads.js";
import { timeToUpload, type RequestSettings } from "./settings.js";
import { originOf, targetOf, type Call } from "./target.js";
import { LARGE } from "./to-stored-request.js";
import { mayBeIntercepted, sendByXhr } from "./xhr.js";
import { isOffline } from "../util/retry-later.js";
import { outsideAngular } from "../util/zones.js";

/** So many bytes may wait in the buffers of the operating system, after the browser has reported them as sent. */
const BUFFERED = 4_000_000;

export class TimedOut extends Error {}

export const tookLonger = (what: string, ms: number): string => `${what} took longer than \`timeout\`, ${ms} ms.`;
const timeoutText = ({ onProgress }: Call, ms: number): string => (onProgress === undefined ? tookLonger("The answer", ms) : `No byte has moved for longer than \`timeout\`, ${ms} ms.`);

/**
 * Does something that is given up after `ms`, or with the signal, and is told so by a signal of its own: whatever it does then, nobody waits for it.
 * `text` is that of the TimedOut. `restart` begins the time again, and may give another limit and text for that once.
 */
export async function limited<T>(ms: number, signal: AbortSignal, text: string, work: (own: AbortController, restart: (ms?: number, text?: string) => void) => Promise<T>): Promise<T> {
  const own = new AbortController();
  let isOver = false;
  let timer: ReturnType<typeof setTimeout> | undefined;
  let abort = (): void => {};
  try {
    return await new Promise<T>((resolve, reject) => {
      const stop = (reason: unknown): void => {
        reject(reason as Error);
        own.abort(reason);
      };
      abort = () => stop(signal.reason);
      signal.throwIfAborted();
      signal.addEventListener("abort", abort, { once: true });
      const restart = (limit = ms, reason = text): void => {
        clearTimeout(timer);
        if (limit <= LONGEST_TIMER && !isOver) timer = setTimeout(() => stop(new TimedOut(reason)), limit);
      };
      restart();
      work(own, restart).then(resolve, reject);
    });
  } finally {
    isOver = true;
    clearTimeout(timer);
    signal.removeEventListener("abort", abort);
  }
}

/** Sends a request when it is its turn, and reads its answer. Rejects when there is none in time, or with the signal's reason. */
export async function exchange<T>(call: Call, settings: RequestSettings, signal: AbortSignal, read: (arrived: Arrived) => Promise<T>): Promise<T> {
  const upload = await uploadOf(call, settings);
  return inTurn(upload, signal, () => fetchWithin(call, settings, upload, signal, read));
}

/** Sends a request now, and reads its answer within its time limit. */
export function fetchWithin<T>(call: Call, settings: RequestSettings, upload: Upload, signal: AbortSignal, read: (arrived: Arrived) => Promise<T>): Promise<T> {
  const began = performance.now();
  return limited(upload.limit, signal, timeoutText(call, upload.limit), async (own, restart) => {
    // With "error", a redirect looks like a network error, and a request that was applied would be retried for ever.
    const forbidsRedirects = targetOf(call).redirect === "error";
    // Not as a method: the browser's own fetch refuses a `this`.
    const { fetch: send } = settings;
    const { input, onProgress } = call;
    const init: RequestInit = { ...call.init, ...(forbidsRedirects && { redirect: "manual" }), signal: own.signal };
    const isNative = goesNative(call, settings);
    if (onProgress !== undefined && mayBeIntercepted()) {
      // Until the first upload event, silence does not mean that no byte moves.
      const whole = settings.timeout + timeToUpload(upload.size);
      restart(whole, tookLonger("The answer", whole));
    }
    let response: Response;
    try {
      if (onProgress !== undefined) response = await outsideAngular(() => sendByXhr(input as string, init, { onProgress, onMove: restart, limit: upload.limit }));
      else response = await (isNative ? Promise.resolve(send(input, init)).catch(recover205) : send(input, init));
    } catch (cause) {
      throw new Error(`${(settings.failureText ?? textOf)(cause).replace(/\.$/, "")}: ${whyUnanswered(call, settings)}${upload.size >= LARGE && !isOffline() ? REFUSED_UNREAD : ""}`, { cause });
    }
    if (typeof (response as Partial<Response> | undefined)?.status !== "number") throw new TypeError(`\`fetch\` must resolve with a Response, not ${describe(response)}.`);
    if (response.ok && !own.signal.aborted) uploadSucceeded(upload, began);
    if (isNative) response = await withRedirect(response, call, settings);
    return read({ response, cut: () => own.abort() });
  }).catch((error: unknown) => {
    if (error instanceof TimedOut) uploadTimedOut(upload);
    throw error;
  });
}

const REFUSED_UNREAD = " A server that refuses a large body without reading it can look the same.";

/** Browsers tell a script nothing about why a request failed. */
function whyUnanswered(call: Call, settings: RequestSettings): string {
  if (isOffline()) return "the device is offline.";
  if (goesNative(call, settings)) return "the server can't be reached.";
  if (originOf(call) === globalThis.location?.origin) return "the server can't be reached, or redirects to another origin that does not allow this page (CORS).";
  const key = new Headers(call.init.headers).has("idempotency-key") ? " Its Access-Control-Allow-Headers must include Idempotency-Key, unless you pass `idempotencyKey: false`." : "";
  return `the server can't be reached, or does not allow this page to send the request or to read its answer (CORS).${key} The browser's console says which.`;
}

/**
 * The size and time limit of a request. The default allows for the bytes that move unseen on a slow link: with `fetch`, all of them.
 * With progress it allows for none, unless the last attempt has stalled, because full buffers could make every attempt stall.
 */
export async function uploadOf(call: Call, { timeout, isTimeoutGiven, progress }: RequestSettings, hasTimedOut = false): Promise<Upload> {
  const size = call.size ?? await sizeOf(call);
  const unseen = call.onProgress === undefined ? size : Math.min(size, hasTimedOut ? BUFFERED : 0);
  // With the option `progress`, `timeout` was not meant for a whole upload, even if this one has to go by `fetch`.
  const isFixed = isTimeoutGiven && (!progress || call.onProgress !== undefined);
  return { origin: originOf(call), size, limit: isFixed ? timeout : timeout + timeToUpload(unseen) };
}

/** The bytes of a request's body, or 0 if they can't be known beforehand. */
async function sizeOf({ input, init: { body } }: Call): Promise<number> {
  if (typeof input !== "string") return input.clone().blob().then(({ size }) => size, () => 0);
  if (body === undefined || body === null || body instanceof ReadableStream) return 0;
  if (body instanceof ArrayBuffer) return body.byteLength;
  // Making a Blob takes a call to another process.
  if (typeof body === "string") return new TextEncoder().encode(body).length;
  return new Blob(body instanceof FormData ? [...body as unknown as Iterable<BlobPart[]>].flat() : [body as BlobPart]).size;
}

/** The text of what was thrown, whatever it is. */
export function textOf(reason: unknown): string {
  try {
    const { name, message } = reason as Partial<Error>;
    if (typeof message !== "string" || message === "") return typeof name === "string" ? name : String(reason);
    return typeof name === "string" && name !== "Error" ? `${name}: ${message}` : message;
  } catch {
    return "something that can't be read";
  }
}
