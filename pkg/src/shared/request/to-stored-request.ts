// A request as data that can be stored. The entry `pocket-broker/outbox` has this too, so it must not import the main entry.
import type { StoredRequest } from "../types/request.js";
import { isChromium } from "../chromium.js";
import { tagOf } from "../tag.js";
import { invalid, safely } from "../errors.js";
import { inOneBuffer } from "../bytes.js";
import { credentialsIn, subjectOf, taggedUser } from "./credentials.js";
import { hasPassword } from "./passwords.js";

/** The settings of a request that are stored, with the defaults of `fetch`. */
const DEFAULTS = {
  credentials: "same-origin",
  redirect: "follow",
  referrerPolicy: "",
  cache: "default",
  mode: "cors",
  referrer: "about:client",
  integrity: "",
  priority: "auto",
} as const;

export type FetchSettings = Pick<StoredRequest, keyof typeof DEFAULTS>;

/** From this size on, bytes are kept as a Blob, which need not be in memory. */
export const LARGE: number = 1024 * 1024;
const TEXT = /^(text\/|application\/(([\w.+-]+\+)?(json|xml)|x-www-form-urlencoded)\b)/i;

/** The browser adds these headers itself, although a service worker sees them. */
const OF_THE_BROWSER = /^(sec-.*|user-agent|upgrade-insecure-requests)$/;

/** By URL, the last call that has not settled. Reading a large body takes longer than reading a small one. */
const reading = new Map<string, Promise<unknown>>();

/**
 * A request as data, to be stored: `enqueue(queue, await toStoredRequest(request))`. The request may still be used afterwards, but must not have been before: give a service worker's
 * `event.request.clone()` to `fetch`. It keeps the URL, method, headers and body, and `credentials`, `redirect`, `referrer`, `referrerPolicy`, `cache`, `integrity` and the `mode` "same-origin" unless they have their defaults.
 * It drops the mode "no-cors", which would remove the idempotency key and hide the response. To keep that mode, add it to the result.
 * It also leaves out the headers that the browser adds, such as `sec-*` and `user-agent`, and the `redirect` of a navigation.
 *
 * Credential headers, such as `Authorization` and `X-Api-Key`, are left out too: return them from the option `headers` of `replay`.
 * The user may delete a file of the body once the result is stored.
 * Calls for the same URL resolve in call order. The result notes the user whom the page's meta tag `pocket-broker-user` names.
 *
 * Errors: InvalidArgument, also if a field of a JSON or form body has a password and the second argument is not `{ storePasswords: true }`.
 */
export async function toStoredRequest(
  request: Request,
  options?: {
    /** Accepts a body with a password, which is then stored like the rest. Default: false. */
    storePasswords?: boolean;
  },
): Promise<StoredRequest> {
  if (tagOf(request) !== "Request") throw invalid("request", "must be a Request");
  if (request.bodyUsed) throw invalid("request", "has been read already: pass `request.clone()` to `fetch`");
  if (!/^https?:/.test(request.url)) throw invalid("request", "must be http or https");
  const user = taggedUser();
  const stored = { ...withoutBody(request), ...(user && { user }) };
  // That mode would drop the idempotency key and hide the response.
  if (stored.mode === "no-cors") delete stored.mode;
  const whole = withBodyOf(request, stored).then(async (read): Promise<StoredRequest> => {
    if (options?.storePasswords === true || !(await hasPassword(read))) return read;
    throw invalid(
      "request",
      "has a password in its body. Send it with `fetch`, or pass `{ storePasswords: true }` to store it",
    );
  });
  const turn = Promise.allSettled([whole, reading.get(request.url)]);
  reading.set(request.url, turn);
  await turn;
  if (reading.get(request.url) === turn) reading.delete(request.url);
  return whole;
}

export async function withBodyOf(request: Request, stored: StoredRequest): Promise<StoredRequest> {
  // Both clones are made now, because the caller may use the request before this call resolves.
  const small = request.clone();
  try {
    const blob = await copyOfBody(request.clone());
    if (blob.size >= LARGE) {
      // The Blob may only refer to a file, which may be gone.
      await new Response(blob.slice(-1)).text();
      return { ...stored, body: blob };
    }
    return withBytes(stored, await small.arrayBuffer());
  } catch (cause) {
    throw invalid("request", `can't be read (${cause}). If its body holds a File, that may have changed or gone`);
  }
}

export const withBytes = (stored: StoredRequest, bytes: ArrayBuffer): StoredRequest =>
  bytes.byteLength
    ? { ...stored, body: TEXT.test(stored.headers["content-type"] ?? "") ? asText(bytes) : bytes }
    : stored;

/** Without its credentials too. */
export function withoutBody(request: Request): StoredRequest {
  const omitted = credentialsIn(request.headers);
  const subject = subjectOf(request.headers);
  return {
    url: request.url,
    method: request.method,
    headers: Object.fromEntries(
      [...request.headers].filter(([name]) => !OF_THE_BROWSER.test(name) && !omitted.includes(name)),
    ),
    ...fetchSettingsOf(request),
    ...(omitted[0] && { omitted }),
    ...(subject && { subject }),
  };
}

/** The body as a Blob without a type: the header says what it is. Firefox reads a clone into memory, but a new Request into a temporary file. */
export async function blobOf(request: Request): Promise<Blob> {
  return (await new Request(request).blob()).slice();
}

/** In Chromium, a Blob only refers to the files that it was made of, and so does the database of a private window. The user may delete them. */
async function copyOfBody(request: Request): Promise<Blob> {
  return request.body && isChromium() ? new Response(inOneBuffer(request.body)).blob() : blobOf(request);
}

/** Returns the bytes as they are if encoding the text would give other ones. */
export const asText = (bytes: ArrayBuffer): string | ArrayBuffer =>
  safely(() => new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes)) ?? bytes;

/** The settings that differ from the defaults. Leaving out the others lets a `fetch` of the application's supply its own. */
export function fetchSettingsOf(request: FetchSettings): FetchSettings {
  const names = Object.keys(DEFAULTS) as (keyof typeof DEFAULTS)[];
  // A navigation says "manual", because the browser follows its redirects outside of fetch.
  const kept = names.filter(
    (name) =>
      (request[name] ?? DEFAULTS[name]) !== DEFAULTS[name] &&
      !(["mode", "redirect"].includes(name) && request.mode === "navigate"),
  );
  return Object.fromEntries(kept.map((name) => [name, request[name]]));
}
