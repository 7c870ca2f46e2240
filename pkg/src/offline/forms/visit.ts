// Before each attempt, the form's page names the signed-in user, and has the current CSRF token.
import { retryAfter } from "../http/answer.js";
import { USER_TAG } from "../../shared/request/credentials.js";
import { mayBeIntercepted } from "../http/own-attempts.js";
import { TIMEOUT } from "../http/settings.js";
import type { Reason } from "../../broker/index.js";
import { isChromium } from "../../shared/chromium.js";
import { notYet, SIGNED_OUT, withReason } from "../util/failures.js";
import { isOffline } from "../../shared/retry-later.js";
import { uuid } from "../../shared/uuid.js";
import { sleep } from "../../shared/waiting.js";
import { isHtml, readContent } from "./content.js";
import { isToken } from "./fields.js";
import { type Html, readHtml } from "./html.js";
import { hasUsers, isSignIn, type Site } from "./site.js";
import { formIn, isSamePath, type Submission } from "./submission.js";
import { pageTokensOf } from "./tokens.js";
import { visitedPage } from "./worker-notes.js";

export interface Visit {
  /** The page that has the token. */
  readonly html: Html;
  /** The form's own page, unless it has failed or led elsewhere. */
  readonly page: Html | undefined;
  /** The form's page no longer exists for its user. */
  readonly isGone: boolean;
  /** The browser would fail the form's redirect. */
  readonly failsRedirects: boolean;
}

interface Loaded {
  readonly status: number;
  readonly url: string;
  readonly html: Html;
  readonly isPage?: boolean;
  readonly wantsSignIn: boolean;
  readonly failsRedirects: boolean;
}

export const NOT_ALLOWED = "The site asks for a sign-in, although you are signed in. You may lack a permission.";

/** Milliseconds between tries while the browser says that it is online. No event will tell that the link is back. */
const RECONNECT = 5_000;

/** Fails a form without sending it. `said` is for its user. */
export const unrecoverable = (kind: Reason["kind"], why: string, said?: string): Error =>
  withReason(kind, Object.assign(new Error(why), { name: "UnrecoverableError", said }));

/** Throws if the form must not be sent now. */
export async function visit(site: Site, sent: Submission, signal: AbortSignal): Promise<Visit> {
  const get = (address: string): Promise<Loaded> => load(site, sent, address, signal);
  const start = site.afterQueued ?? "/";
  const tokens = await pageTokensOf(sent);
  const address = (await visitedPage(sent.request)) ?? (tokens.length > 0 ? sent.request.url : start);
  const own = await get(address);
  if (own.wantsSignIn) {
    // Some servers also answer so to a user who lacks a permission. The last load rules out a sign-in meanwhile.
    const isSignedIn = ({ isPage, html }: Loaded): boolean => Boolean(isPage) && html.user === site.user;
    const mayBeSignedIn = site.user && site.user === (own.html.user ?? site.user);
    if (mayBeSignedIn && isSignedIn(await get(start)) && (await get(address)).wantsSignIn)
      throw unrecoverable("refused", NOT_ALLOWED);
    throw notYet("signIn", SIGNED_OUT);
  }
  const isGone = own.status === 404 || own.status === 410;
  // An error page seldom has the site's layout, and the referrer of a worker's own request is its script.
  const { html, wantsSignIn } = own.isPage ? own : await get(start);
  const user = own.html.user ?? html.user;
  const isUser = site.user === undefined || site.user === (user ?? "");
  if (wantsSignIn || (!isUser && user !== undefined)) throw notYet("signIn", SIGNED_OUT);
  const lacksToken = tokens.length > 0 && html.tokens.length === 0;
  if (own.status === 500 && (!isUser || lacksToken)) throw notYet("failing", "the form's page answered 500");
  if (!isUser && isGone) throw unrecoverable("thrown", "The form's page no longer exists.");
  if (!isUser) throw notYet("signIn", `${SIGNED_OUT}. The form's page has no <meta name="${USER_TAG}">`);

  const findToken = async (): Promise<Html> => {
    const isInField = sent.fields.some(([name]) => isToken(name));
    const other = own.isPage ? (await get(start)).html : html;
    const hasToken = other.tokens.some(([name]) => !isInField || tokens.includes(name));
    // A form that a script has loaded usually came from its own action. A GET may have an effect there, so it comes last.
    // A form without values is a mere button, which has no page of its own.
    const needsAction = sent.wasForbidden || (isInField && !hasToken && sent.values.size > 0);
    return needsAction && !isSamePath(own.url, sent.request.url) ? (await get(sent.request.url)).html : other;
  };
  return {
    html: lacksToken ? await findToken() : html,
    page: own.isPage && (isSamePath(own.url, address, sent.page) || formIn(html, sent)) ? html : undefined,
    isGone: isGone || (own.status === 403 && Boolean(site.user)),
    failsRedirects: own.failsRedirects,
  };
}

/** Loads a page past every cache. Throws if the site does not answer. */
export async function load(site: Site, sent: Submission, address: string, signal: AbortSignal): Promise<Loaded> {
  const url = new URL(address, sent.page);
  // A service worker's cache ignores "no-store", and its copy may be of the last user.
  if (mayBeIntercepted()) url.search += `${url.search && "&"}_=${uuid()}`;
  const credentials = sent.request.credentials ?? "same-origin";
  const over = new AbortController();
  void sleep(site.timeout ?? TIMEOUT, signal).then(() => over.abort());
  const get = (init?: RequestInit): Promise<Response> =>
    fetch(url, { cache: "no-store", headers: { Accept: "text/html" }, credentials, signal: over.signal, ...init });
  const unreachable = (): never => {
    throw notYet("unanswered", "the form's page can't be reached", isOffline() ? undefined : RECONNECT);
  };

  // A redirect to a sign-in on another site looks like a network error.
  const response = await get().catch(() =>
    isOffline() ? unreachable() : get({ redirect: "manual" }).catch(unreachable),
  );
  const { ok, status, redirected, headers, type } = response;
  const { text, end, charset } = await readContent(response, Infinity, Infinity);
  if (end === "broken") unreachable();
  // Under `upgrade-insecure-requests`, Chromium follows a script's redirect with https, even on localhost.
  const mayUpgrade = isChromium() && url.protocol === "http:";
  const isHidden = type === "opaqueredirect";
  const failsRedirects =
    mayUpgrade &&
    (isHidden
      ? !hasUsers(site) && !(await get({ mode: "no-cors" }).catch(() => false))
      : /<meta[^<>]*upgrade-insecure/i.test(`<meta ${headers.get("content-security-policy")}>${text}`));
  const wantsSignIn =
    (isHidden && !failsRedirects) || status === 401 || (redirected && isSignIn(site, response.url, sent.page));
  if (!wantsSignIn && (status > 501 || status === 408 || status === 429))
    throw notYet("failing", `the form's page answered ${status}`, retryAfter(headers));
  const html = { ...readHtml(text), charset };
  return {
    status,
    url: response.url,
    wantsSignIn,
    failsRedirects,
    isPage: ok && !wantsSignIn && isHtml(response),
    html,
  };
}
