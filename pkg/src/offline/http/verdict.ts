// The answer table: what a response means for a request of `replay`, of the plain transport or of `pocket-broker/fetch`.
// A request is done only on evidence that the server applied it, and is retried only while a retry can help.
//
// docs/responses.md has the usual responses. The unusual ones are:
// - Any 3xx that arrives, such as 304 or a redirect that is not followed, fails. So does a 2xx that does not match `integrity`.
// - A 2xx with one of `REDIRECT_HEADERS` or with `Refresh` fails, unless it is 201 or 202. Such a redirect is not followed, but
//   `onResponse` sees `redirected` and the target in `url`. Another origin must list the header in `Access-Control-Expose-Headers`.
// - The 200 of a SvelteKit action that has failed or redirected fails.
// - A firewall's challenge, as from AWS WAF or Cloudflare, is retried whatever its status is.
// - An opaque response is done with the mode "no-cors", and otherwise fails.
// - The 202 of another offline fetch, as in a service worker, is retried if the request has an idempotency key, and otherwise fails.
// - With `keepOutcomes`, a 2xx whose body breaks off is retried if the request has an idempotency key. Otherwise it is done, and
//   its outcome has the body null.
//
// A redirect back to the same path is hidden in two setups, so an HTML page then fails the request, because it may be a sign-in form:
// - `progress` is on, and either a service worker answers or another origin sends no `Timing-Allow-Origin`.
// - A replacement for `fetch` sets `url` but not `redirected`, as CapacitorHttp and @tauri-apps/plugin-http do.
//
// If the option `fetch` builds a new `Response` and does not set its `url`, no redirect shows at all.
import type { Reason } from "../../broker/index.js";
import type { Evidence } from "../../broker/add-on.js";
import { safely } from "../../shared/errors.js";
import { isForbidden, named, text, type Arrived } from "./answer.js";
import { canCheckIntegrity, hasIntegrity } from "./integrity.js";
import { KEY_HEADER } from "./key.js";
import { isWebPage, isWholePage, peek, SNIFFED } from "./peek.js";
import { isQueued } from "./queued.js";
import { type Call, targetOf, withoutHash } from "./target.js";

/** A refusal that may pass, such as a 403 or a busy 409, is retried for so many milliseconds. */
export const PATIENCE = 3_600_000;
/** How idempotency middleware says that it is still working on a key. */
const KEY_IN_USE = /idempoten|request.{0,20}in.progress|in.progress request/i;
/** How the Idempotency-Key draft says so. It is applied to a `Link` header without its URLs. */
const DESCRIBED_BY = /;\s*rel\s*=\s*("([^"]* )?describedby[ "]|describedby\s*([;,]|$))/i;
/** How SvelteKit's JSON for a form action begins if the action has failed or redirected. A redirect has the status 200, and in version 2 so has a failure. */
const ACTION_RESULT = /^\{"type":"(failure|redirect)"(\}|,"(status":\d|data":"|location":"))/;
const ACTION_RESULT_BYTES = 32;
/** The server is busy, or a proxy can't reach it. 511 is a captive portal's status, and those from 520 on are Cloudflare's. */
const UNAVAILABLE = [408, 429, 502, 503, 504, 511, 520, 521, 522, 523, 524, 525, 526, 527, 530];
/** With these, a server tells htmx, Remix or Next.js to go to another page. */
const REDIRECT_HEADERS = ["hx-redirect", "hx-location", "x-remix-redirect", "x-action-redirect"];

export type Decision = {
  /** The answer shows that the request was not applied, whatever its status is. */
  readonly isUnapplied?: boolean;
  /** The kind of its reason, where the status does not tell it. */
  readonly kind?: Reason["kind"];
  /** The server's words, which a failure stores in place of the answer's body. */
  readonly body?: string;
} /** `isFinal`: the request is not repeated for a body that breaks off. `isPrivate`: its outcome gets no body. */ & (
  | { readonly verdict: "done"; readonly isFinal?: boolean; readonly isPrivate?: boolean }
  /** `isRefusal`: the retries end after an hour. */
  | { readonly verdict: "retry"; readonly reason: string; readonly isRefusal?: boolean }
  /** `description` replaces the status and the start of the body; `note` follows them. `isRefusal`: that hour is over. */
  | {
      readonly verdict: "fail";
      readonly description?: string;
      readonly note?: string;
      readonly isRefusal?: boolean;
    }
);

/** `forms` may give the server's words and leave the verdict to the table. */
export type Ruling = Decision | { verdict?: undefined; body?: string; description?: string };

/** What the table needs to know about the request. It is stored as a part of `StoredResponse`. */
export interface Asked {
  readonly method: string;
  readonly accept: string;
  readonly contentType: string;
  readonly hasKey: boolean;
  /** It was made with the mode "no-cors". */
  readonly wantsNoAnswer: boolean;
  /** See `rejectionOf`. */
  readonly rejection: string | undefined;
  /** An earlier attempt may have been applied. */
  readonly isRepeated: boolean;
  readonly isRedirected: boolean;
  /** The answer is a web page, and a redirect back to the same path would not show. */
  readonly mayHideRedirect: boolean;
  readonly isKeyInUse: boolean;
  /** For how many milliseconds the server has refused it. */
  readonly refusedFor: number;
  /** Which credential it lacks, and what to do about that. */
  readonly hint?: string | undefined;
}

export async function askedBy(
  call: Call,
  response: Response,
  isFetchGiven: boolean,
  known: Pick<Asked, "wantsNoAnswer" | "isRepeated" | "refusedFor" | "hint">,
): Promise<Asked> {
  const { url, method } = targetOf(call);
  const headers = new Headers(call.init.headers);
  return {
    ...known,
    method,
    accept: headers.get("accept") ?? "",
    contentType: headers.get("content-type") ?? "",
    hasKey: headers.has(KEY_HEADER),
    rejection: await rejectionOf(response, call),
    ...(await redirectsOf(response, url, isFetchGiven)),
    isKeyInUse: await isKeyInUse(response),
  };
}

const DONE: Decision = { verdict: "done" };
const MAY_BE_SIGN_IN =
  "That may be a confirmation or a sign-in page, so the request may or may not have been applied. Decide in `onResponse`.";
const IF_APPLIED = 'If this means that an earlier attempt was applied, return "done" from `onResponse`.';

/** For an attempt whose caller is waiting. `isFinal`: the caller gets the answer, or a TypeError with `rejection`. */
export async function judgeDirect(
  response: Response,
  call: Call,
): Promise<{ isFinal: boolean; mayBeApplied: boolean; rejection: string | undefined }> {
  const { status, redirected, url } = response;
  // The caller must not wait for the body that `redirectsOf` reads, so any other URL from a replacement for `fetch` counts.
  const isElsewhere = redirected || (!isFromBrowser(response) && !!url && url !== withoutHash(targetOf(call).url));
  const isRunning = mayBeRunning(status, await isKeyInUse(response));
  const isBlocked = isChallenge(response);
  // After a redirect, the status may be that of the next page, and the write is already answered.
  const isUnavailable = UNAVAILABLE.includes(status) && !redirected;
  return {
    // The caller would take a challenge with a 2xx for a success.
    isFinal: !isUnavailable && !isRunning && !isTooLargeForNow(response) && !(isBlocked && response.ok),
    mayBeApplied: !isRefused(status, isRunning, isElsewhere) && !(isBlocked && !isElsewhere),
    rejection: await rejectionOf(response, call),
  };
}

/** A firewall has kept the request from the server, until the browser passes a test. */
export const isChallenge = ({ headers }: Response): boolean =>
  /challenge|captcha/i.test(`${headers.get("x-amzn-waf-action")} ${headers.get("cf-mitigated")}`);

export const CHALLENGE = "A firewall has answered with a challenge, which the browser must pass on a page of the site.";

/** By RFC 9110, a 413 with `Retry-After` is temporary. */
export const isTooLargeForNow = ({ status, headers }: Response): boolean =>
  status === 413 && headers.has("retry-after");

/** Whether no sign-in page would have this status. A redirect turns a POST into a GET, which can get all of these but 201. */
export const isProof = (status: number, isRedirectedPost: boolean): boolean =>
  status === 201 || (!isRedirectedPost && (status === 202 || status === 204));

const mayBeRunning = (status: number, isInDoubt: boolean): boolean => status === 423 || (status === 409 && isInDoubt);

/** Only a direct 4xx shows that the request was not applied. A 423 and a retried 409 may mean that the server is still applying it. */
const isRefused = (status: number, isRunning: boolean, isElsewhere: boolean): boolean =>
  status >= 400 && status < 500 && !isRunning && !isElsewhere;

export function effectOf(
  { response: { status } }: Arrived,
  asked: Pick<Asked, "isRedirected" | "isKeyInUse">,
  isRetried: boolean,
): Evidence["effect"] {
  const isRunning = mayBeRunning(status, asked.isKeyInUse || isRetried);
  return isRefused(status, isRunning, asked.isRedirected) ? "refused" : "possible";
}

/** Why plain `fetch` would have rejected, if so. `send` keeps the browser from checking this. */
async function rejectionOf(response: Response, call: Call): Promise<string | undefined> {
  const { integrity } = call.init;
  if (response.type === "opaqueredirect" && targetOf(call).redirect === "error")
    return 'The server redirected the request, and the request\'s `redirect` is "error".';
  if (integrity && canCheckIntegrity() && !(await hasIntegrity(response, integrity)))
    return "The server's answer does not match the request's `integrity`.";
  return undefined;
}

const redirectHeaderOf = (headers: Headers): string | undefined =>
  REDIRECT_HEADERS.map((name) => headers.get(name)).find(Boolean) ??
  /url\s*=\s*["']?([^"']+)/i.exec(headers.get("refresh") ?? "")?.[1];

/** Where the headers of a 2xx send the user, if anywhere. */
export function headerRedirectOf(
  { ok, headers, url }: Pick<Response, "ok" | "headers" | "url">,
  sentTo?: string,
): string | undefined {
  const value = redirectHeaderOf(headers);
  if (!ok || !value) return undefined;
  // `HX-Location` may be JSON, and Next.js appends how to change the history.
  const place: string = safely(() => JSON.parse(value).path) ?? value.replace(/;(push|replace)$/, "");
  return safely(() => new URL(place, url || sentTo).href) ?? place;
}

const isSuccess = ({ ok, type, status }: Response, asked: Asked): boolean =>
  ok ||
  (type === "opaque" && asked.wantsNoAnswer) ||
  (asked.isRepeated && !asked.isRedirected && asked.method === "DELETE" && (status === 404 || status === 410));

/** Why a success may not mean that the request was applied. "failure" and "redirect" are results of a SvelteKit action. */
type Doubt = "header" | "redirected" | "portal" | "page" | "failure" | "redirect" | "hidden";

async function doubtAbout(response: Response, asked: Asked): Promise<Doubt | undefined> {
  const { ok, status, headers } = response;
  const hidden = asked.mayHideRedirect ? "hidden" : undefined;
  if (!ok) return hidden;
  // Here a 204 is the status of the redirect itself.
  if (redirectHeaderOf(headers) && ![201, 202].includes(status)) return "header";
  const hasProof = isProof(status, asked.isRedirected && asked.method === "POST");
  if (asked.isRedirected && !hasProof) return "redirected";
  if (wantsOnlyJson(asked.accept) && (await isWebPage(response))) return "portal";
  if (hasProof) return undefined;
  // Without a key, a server that does answer JSON with a page would apply every retry.
  if (asked.method !== "GET" && (await isWholePage(response)))
    return hidden ?? (isJsonCall(asked) && asked.hasKey ? "portal" : "page");
  return (await actionResultOf(response, asked)) ?? hidden;
}

/** Leaves the response's body unread. */
export async function decide(arrived: Arrived, asked: Asked): Promise<Decision> {
  const { response } = arrived;
  const { status, type } = response;
  const answered = `The server answered ${named(response)}`;
  if (isChallenge(response))
    return { verdict: "retry", kind: "portal", reason: CHALLENGE, isUnapplied: !asked.isRedirected };
  if (isSuccess(response, asked)) return decideSuccess(response, await doubtAbout(response, asked));
  if (type === "opaque")
    return ambiguous(
      'The answer can\'t be read, because the request has the mode "no-cors". Let the server allow this origin (CORS), or decide in `onResponse`.',
    );
  if (type === "opaqueredirect")
    return ambiguous(
      'The server redirected the request, and the request\'s `redirect` setting forbids following it. Set `redirect` to "follow", or decide in `onResponse`.',
    );
  if (status < 400)
    return ambiguous(
      `${answered}${asked.isRedirected ? ` from ${response.url}` : ""}, which does not say whether it applied the request. Decide in \`onResponse\`.`,
    );
  if (status >= 500 || [408, 425, 429].includes(status)) return { verdict: "retry", reason: `${answered}.` };
  if (status === 401)
    return {
      verdict: "retry",
      reason: `${answered}. The request is retried with the credentials that are current then.`,
    };
  const isRunning = mayBeRunning(status, asked.isRepeated || asked.isKeyInUse);
  if (isRunning || isForbidden(status) || isTooLargeForNow(response)) {
    if (asked.refusedFor >= PATIENCE)
      return {
        verdict: "fail",
        isRefusal: true,
        note: isRunning ? `It has answered so for an hour. ${IF_APPLIED}` : "It has refused the request for an hour.",
      };
    const change = isForbidden(status) ? "credentials may change" : "the server may have room later";
    const why = isRunning ? "an earlier attempt may still be running" : change;
    return {
      verdict: "retry",
      isRefusal: true,
      reason: `${answered}. The request is retried for an hour, because ${why}.`,
    };
  }
  return { verdict: "fail", ...(asked.isRepeated && status === 412 && { note: IF_APPLIED }) };
}

/** A 2xx that is not the server's own. `onResponse` does not get it. */
export function decideForeign({ response }: Arrived, { hasKey, rejection }: Asked): Decision | undefined {
  if (response.ok && rejection !== undefined) return ambiguous(`${rejection} The request may have been applied.`);
  if (!isQueued(response)) return undefined;
  const reason =
    "Another offline fetch, as in a service worker, has queued a copy of the request. Leave the request out of its `match`.";
  // Each retry may add a copy, which a server can recognise only by its key.
  return hasKey ? { verdict: "retry", reason } : ambiguous(reason);
}

function decideSuccess(response: Response, doubt: Doubt | undefined): Decision {
  switch (doubt) {
    case undefined:
      return DONE;
    case "header":
      return ambiguous(
        `The server answered ${named(response)} with a header that redirects to ${headerRedirectOf(response)}. ${MAY_BE_SIGN_IN}`,
      );
    case "redirected":
      return ambiguous(
        `The server redirected the request to ${response.url}, which answered ${named(response)}. ${MAY_BE_SIGN_IN}`,
      );
    case "portal":
      return {
        verdict: "retry",
        kind: "portal",
        reason: `The request is for a JSON API and got an HTML page with ${named(response)}: a sign-in, a captive portal or a proxy may have answered. If the API did, decide in \`onResponse\`.`,
      };
    case "page":
      return ambiguous(
        `The server answered ${named(response)} with a whole HTML page. That may be a confirmation, a refused form or a sign-in page, ` +
          "so the request may or may not have been applied. For forms, use `forms` from pocket-broker/forms. Otherwise decide in `onResponse`.",
      );
    case "failure":
      return { verdict: "fail", note: "That is how SvelteKit reports that a form action has failed." };
    case "redirect":
      return {
        verdict: "fail",
        note: `A SvelteKit form action has redirected the request to that location. ${MAY_BE_SIGN_IN}`,
      };
    case "hidden":
      return ambiguous(
        `The server answered ${named(response)} with an HTML page from ${response.url}. \`progress\` or a replacement for \`fetch\` hides whether a redirect led there, ` +
          "as to a sign-in page, so the request may or may not have been applied. Decide in `onResponse`.",
      );
  }
}

async function actionResultOf(response: Response, { method, contentType }: Asked): Promise<Doubt | undefined> {
  const isForm = method === "POST" && /^(application\/x-www-form-urlencoded|multipart\/form-data)/i.test(contentType);
  if (!isForm || !response.headers.get("content-type")?.includes("json")) return undefined;
  return ACTION_RESULT.exec(text(await peek(response, ACTION_RESULT_BYTES)))?.[1] as Doubt | undefined;
}

/** Only the browser can give a Response its real `url`. Other code has to cover that property. */
const isFromBrowser = (response: Response): boolean =>
  safely(() => Reflect.get(Response.prototype, "url", response)) === response.url;

/** What a response shows of redirects. */
async function redirectsOf(
  response: Response,
  sentTo: string,
  isFetchGiven: boolean,
): Promise<Pick<Asked, "isRedirected" | "mayHideRedirect">> {
  // The application's own `fetch` may send the request to another URL on purpose.
  const isSeen = isFetchGiven && isFromBrowser(response) ? response.redirected : await isRedirected(response, sentTo);
  // A constructed Response says false unless its maker has set `redirected`.
  const isStated =
    response instanceof Response
      ? isFromBrowser(response) || Object.hasOwn(response, "redirected")
      : "redirected" in response;
  return { isRedirected: isSeen, mayHideRedirect: !isSeen && !isStated && (await isWebPage(response)) };
}

/** A patched `fetch` may follow a redirect without saying so. A web page from another address than `sentTo` shows it. */
export async function isRedirected(response: Response, sentTo: string): Promise<boolean> {
  const { redirected, url } = response;
  if (redirected || !url || url === sentTo) return redirected;
  const sent = new URL(sentTo);
  const final = new URL(url, sentTo);
  return (sent.origin !== final.origin || sent.pathname !== final.pathname) && isWebPage(response);
}

/** A browser resends a request by itself if a reused connection drops, so even a first attempt can find its key in use. */
export async function isKeyInUse(response: Response): Promise<boolean> {
  const { status, headers } = response;
  if (status !== 409) return false;
  const links = headers.get("link")?.replace(/<[^>]*>/g, "") ?? "";
  return (
    headers.has("retry-after") || DESCRIBED_BY.test(links) || KEY_IN_USE.test(text(await peek(response, SNIFFED, true)))
  );
}

export function redirectNote({ response }: Arrived, asked: Asked): string | undefined {
  return asked.isRedirected
    ? `That answer came after a redirect to ${response.url}, so the request may have been applied.`
    : undefined;
}

function ambiguous(description: string): Decision {
  return { verdict: "fail", description };
}

export const wantsOnlyJson = (accept: string): boolean => names(accept, "json") && !names(accept, "html");

/** It sends JSON, and does not ask for a page. */
export const isJsonCall = ({ accept, contentType }: Pick<Asked, "accept" | "contentType">): boolean =>
  /json/i.test(contentType) && !names(accept, "html");

/** Whether an Accept header names a format, and not merely through a wildcard. */
function names(accept: string, format: string): boolean {
  return accept
    .toLowerCase()
    .split(",")
    .some((range) => range.split(";")[0]?.includes(format) && !/;\s*q=0(\.0*)?\s*(;|$)/.test(range));
}
