// A request as data that can be stored, and back.
import { describe } from "../util/check.js";
import { checked } from "../checked.js";
import { invalid } from "../util/errors.js";
import { textOf } from "./call.js";
import { BrokerError, UnrecoverableError } from "../index.js";
import type { StoredRequest } from "../types/http.js";

/** The settings of a request that are stored, with the defaults of `fetch`. */
const DEFAULTS = { credentials: "same-origin", redirect: "follow", referrerPolicy: "", cache: "default" } as const;

export type FetchSettings = Pick<StoredRequest, keyof typeof DEFAULTS>;

/** From here on bytes are kept as a Blob, which need not lie in memory. */
const LARGE = 1024 * 1024;
const TEXT = /^(text\/|application\/([\w.+-]+\+)?(json|xml)\b|application\/x-www-form-urlencoded\b)/i;

/** What a service worker sees of these the browser sends by itself. */
const OF_THE_BROWSER = /^(sec-.*|user-agent|upgrade-insecure-requests)$/;

/**
 * A request as data, to be stored: `enqueue(queue, await toStoredRequest(request))`. The request may still be used afterwards, but must not have been before: give a service worker's
 * `event.request.clone()` to `fetch`. It keeps the URL, method, headers and body, and `credentials`, `redirect`, `referrerPolicy` and `cache` unless they have their defaults.
 *
 * Errors: InvalidArgument.
 */
export async function toStoredRequest(request: Request): Promise<StoredRequest> {
  const stored = checked(() => {
    if (Object.prototype.toString.call(request) !== "[object Request]") throw invalid("request", `must be a Request, not ${describe(request)}`);
    if (request.bodyUsed) throw invalid("request", "has had its body read already. Pass `request.clone()` to the code that reads it first, such as `fetch`");
    if (!/^https?:/.test(request.url)) throw invalid("request", `must be of http or https, not of ${new URL(request.url).protocol.slice(0, -1)}`);
    return { url: request.url, method: request.method, headers: Object.fromEntries([...request.headers].filter(([name]) => !OF_THE_BROWSER.test(name))), ...fetchSettingsOf(request) };
  });
  let bytes: ArrayBuffer;
  try {
    bytes = await request.clone().arrayBuffer();
  } catch (cause) {
    throw new BrokerError("InvalidArgument", `The body of \`request\` can't be read: ${textOf(cause)}.`, { details: { argument: "request" }, cause });
  }
  if (bytes.byteLength === 0) return stored;
  // A Blob without a type: the header says what it is.
  if (bytes.byteLength >= LARGE) return { ...stored, body: new Blob([bytes]) };
  return { ...stored, body: (TEXT.test(stored.headers["content-type"] ?? "") ? asText(bytes) : undefined) ?? bytes };
}

/** undefined when it would not be the same bytes again. */
function asText(bytes: ArrayBuffer): string | undefined {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return undefined;
  }
}

/** The settings that differ from the defaults. Leaving out the others lets a `fetch` of the application's supply its own. */
export function fetchSettingsOf(request: Request | StoredRequest): FetchSettings {
  const names = Object.keys(DEFAULTS) as (keyof typeof DEFAULTS)[];
  // A navigation says "manual", because the browser follows its redirects outside of fetch.
  const kept = names.filter((name) => (request[name] ?? DEFAULTS[name]) !== DEFAULTS[name] && !(name === "redirect" && (request as Request).mode === "navigate"));
  return Object.fromEntries(kept.map((name) => [name, request[name]]));
}

/** The arguments of `fetch` for a message's body. Throws UnrecoverableError if the body is no stored request. */
export function fromStoredRequest(stored: StoredRequest): { url: string; init: RequestInit & { headers: Headers } } {
  const wrong = (what: string, cause?: unknown): UnrecoverableError => new UnrecoverableError(`The message's body is no stored request: ${what}. toStoredRequest makes one.`, { cause });
  if (typeof stored !== "object" || stored === null) throw wrong(`it is ${describe(stored)}`);
  const { url, method, headers, body } = stored;
  if (typeof url !== "string" || typeof method !== "string") throw wrong("url and method must be strings");
  if (!/^https?:/i.test(url)) throw wrong("its url must be an absolute one, of http or https");
  const isBody = body === undefined || typeof body === "string" || body instanceof ArrayBuffer || body instanceof Blob;
  if (!isBody) throw wrong(`its body must be a string, an ArrayBuffer or a Blob, not ${describe(body)}`);
  try {
    const init = { method, headers: new Headers(headers), ...fetchSettingsOf(stored), ...(stored.cache === "only-if-cached" && { mode: "same-origin" as const }) };
    // fetch would refuse these, with an error that looks like a network's.
    new Request(url, init);
    if (body !== undefined && /^(get|head)$/i.test(method)) throw new TypeError(`${method} has no body`);
    return { url, init: { ...init, ...(body !== undefined && { body }) } };
  } catch (cause) {
    throw wrong(textOf(cause), cause);
  }
}
