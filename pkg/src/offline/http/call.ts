// One request: its turn, its time, its answer.
import { describe, LONGEST_TIMER } from "../../shared/check.js";
import type { Arrived } from "./answer.js";
import { goesNative, withRedirect } from "./capacitor.js";
import { announced, mayBeIntercepted } from "./own-attempts.js";
import { uploadSucceeded, uploadTimedOut, type Upload } from "./uploads.js";
import { send, Unanswered } from "./send.js";
import { timeLimit, timeToUpload, type RequestSettings } from "./settings.js";
import { originOf, type Call } from "./target.js";
import { LARGE } from "../../shared/request/to-stored-request.js";
import { sendByXhr } from "./xhr.js";
import { isOffline } from "../../shared/retry-later.js";
import { outsideAngular } from "../../shared/zones.js";
import type { Progress } from "../../broker/index.js";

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

/** Sends a request now, and reads its answer within its time limit. */
export function fetchWithin<T>(call: Call, settings: RequestSettings, upload: Upload, signal: AbortSignal, read: (arrived: Arrived) => Promise<T>): Promise<T> {
  const began = performance.now();
  return limited(upload.limit, signal, timeoutText(call, upload.limit), async (own, restart) => {
    const byXhr = call.onProgress && ((sent: Call) => withProgress(sent, settings, upload, restart));
    let response = await announced(call, () => {
      own.signal.throwIfAborted();
      return send(call, { failureText: textOf, ...settings }, own.signal, byXhr);
    });
    if (typeof (response as Partial<Response> | undefined)?.status !== "number") throw new TypeError(`\`fetch\` must resolve with a Response, not ${describe(response)}.`);
    if (response.ok && !own.signal.aborted) uploadSucceeded(upload, began);
    if (goesNative(call, settings)) response = await withRedirect(response, call, settings);
    return read({ response, cut: () => own.abort(), restart });
  }).catch((error: unknown) => {
    if (error instanceof TimedOut) uploadTimedOut(upload);
    if (error instanceof Unanswered && upload.size >= LARGE && !isOffline()) error.message += REFUSED_UNREAD;
    throw error;
  });
}

const REFUSED_UNREAD = " A server that refuses a large body without reading it can look the same.";

/** Sends by XMLHttpRequest, and begins the time limit again whenever bytes move. */
function withProgress(call: Call, { timeout }: RequestSettings, upload: Upload, restart: (ms?: number, text?: string) => void): Promise<Response> {
  if (mayBeIntercepted()) {
    // Until the first upload event, silence does not mean that no byte moves.
    const whole = timeout + timeToUpload(upload.size);
    restart(whole, tookLonger("The answer", whole));
  }
  let firstAt: number | undefined;
  const onProgress = (progress: Progress): void => {
    firstAt ??= performance.now();
    if (progress.loaded === progress.total) {
      // After a 307 or 308, Chromium sends the body again and reports nothing. That may take twice as long as the first time.
      const seconds = Math.round((performance.now() - firstAt) / 1_000);
      const limit = upload.lastLimit + 2_000 * seconds;
      restart(limit, timeoutText(call, limit));
    }
    call.onProgress?.(progress);
  };
  return outsideAngular(() => sendByXhr(call.input as string, call.init, { onProgress, onMove: restart, limit: upload.limit }));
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
  return { origin: originOf(call), size, limit: timeLimit({ timeout, isTimeoutGiven: isFixed }, unseen), lastLimit: timeout + timeToUpload(unseen) };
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
