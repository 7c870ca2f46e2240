// Before each attempt, the form's page names the signed-in user, and has the current CSRF token.
import { retryAfter } from "../http/answer.js";
import { mayBeIntercepted } from "../http/own-attempts.js";
import type { Reason } from "../types/pending.js";
import { SIGNED_OUT } from "../util/forms-hook.js";
import { withReason } from "../util/reasons.js";
import { isOffline } from "../util/retry-later.js";
import { uuid } from "../util/uuid.js";
import { type Html, readHtml, USER_TAG } from "./html.js";
import { isSignIn, type Site } from "./site.js";
import { isSamePath, type Submission } from "./submission.js";
import { hasToken } from "./tokens.js";

export interface Visit {
  readonly html: Html;
  /** The form's page no longer exists, and `html` is of another one. */
  readonly isGone: boolean;
}

/** Milliseconds between tries while the browser says that it is online. No event will tell that the link is back. */
const RECONNECT = 5_000;

// The engine knows its errors by name. Their classes would bring the main entry into this one.
const retryLater = (kind: Reason["kind"], why: string, after?: number): Error =>
  withReason(kind, Object.assign(new Error(`Not sent yet: ${why}.`), { name: "RetryLater", after }));
const unrecoverable = (why: string): Error => Object.assign(new Error(why), { name: "UnrecoverableError" });

/** Throws if the form must not be sent now. */
export async function visit(site: Site, sent: Submission, signal: AbortSignal): Promise<Visit> {
  const own = await load(site, sent, sent.page, signal);
  const isGone = own.status === 404 || own.status === 410;
  // An error page seldom has the site's layout, and the referrer of a worker's own request is its script.
  let { html } = own.isPage ? own : await load(site, sent, site.afterQueued ?? "/", signal);
  const user = own.html.user ?? html.user;
  const isUser = site.user === undefined || site.user === (user ?? "");
  if (!isUser && user !== undefined) throw retryLater("signIn", SIGNED_OUT);
  const lacksToken = hasToken(sent) && html.tokens.length === 0;
  if (own.status === 500 && (!isUser || lacksToken)) throw retryLater("failing", "the form's page answered 500");
  if (!isUser && isGone) throw unrecoverable("The form's page no longer exists.");
  if (!isUser) throw retryLater("signIn", `${SIGNED_OUT}. The form's page has no <meta name="${USER_TAG}">`);
  // A form that a script has loaded into its page usually came from its own action.
  if (lacksToken && !isSamePath(sent.page, sent.request.url))
    ({ html } = await load(site, sent, sent.request.url, signal));
  return { html, isGone };
}

async function load(
  site: Site,
  { page, request }: Submission,
  address: string,
  signal: AbortSignal,
): Promise<{ status: number; isPage: boolean; html: Html }> {
  const url = new URL(address, page);
  // A service worker's cache ignores "no-store", and its copy may be of the last user.
  if (mayBeIntercepted()) url.search += `${url.search && "&"}_=${uuid()}`;
  const credentials = request.credentials ?? "same-origin";
  const get = (redirect: RequestRedirect): Promise<Response> =>
    fetch(url, { cache: "no-store", headers: { Accept: "text/html" }, credentials, redirect, signal });
  const unreachable = (): never => {
    throw retryLater("unanswered", "the form's page can't be reached", isOffline() ? undefined : RECONNECT);
  };

  const response = await get("follow").catch(async (): Promise<Response> => {
    // A redirect to a sign-in on another site looks like a network error.
    if (isOffline() || (await get("manual").catch(unreachable)).type !== "opaqueredirect") return unreachable();
    throw retryLater("signIn", SIGNED_OUT);
  });
  const { status, redirected, headers } = response;
  const text = await response.text().catch(unreachable);
  if (status === 401 || (redirected && isSignIn(site, response.url, page))) throw retryLater("signIn", SIGNED_OUT);
  if (status > 501 || status === 408 || status === 429)
    throw retryLater("failing", `the form's page answered ${status}`, retryAfter(headers));
  return { status, isPage: response.ok && !headers.get("content-type")?.includes("script"), html: readHtml(text) };
}
