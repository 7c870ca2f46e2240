// Sends a page's write: through the queue of that page's user, or straight to the server if it must not be queued.
import { matcherOf } from "../fetch/match.js";
import { isForm, isToken, pageOf } from "../forms/fields.js";
import { readHtml } from "../forms/html.js";
import { pageUser } from "../forms/page-user.js";
import { receiptOf } from "../forms/receipts.js";
import { isSignIn } from "../forms/site.js";
import { type Submission, submissionOf } from "../forms/submission.js";
import { hasToken, renewTokens } from "../forms/tokens.js";
import { visitedPage } from "../forms/worker-notes.js";
import { isAnnounced } from "../http/own-attempts.js";
import { hasPassword } from "../../shared/request/passwords.js";
import { isQueued } from "../http/queued.js";
import { withBodyOf, withoutBody } from "../../shared/request/to-stored-request.js";
import type { OfflineFetch } from "../types/fetch.js";
import type { StoredRequest } from "../../shared/types/request.js";
import { BrokerError } from "../../shared/errors.js";
import type { Submitted } from "../util/forms-hook.js";
import { uuid } from "../../shared/uuid.js";
import { noteChanges } from "./changes.js";
import { findCopy, readBody } from "./copies.js";
import { loadEngine } from "./engine.js";
import { isSilent, watchingLink } from "./link.js";
import { memory, noteVisit, now, recall, remember, type Tab } from "./memory.js";
import { isUsable } from "./network.js";
import { notePage } from "./pages.js";
import { allowsWasm } from "./policy.js";
import { openQueue } from "./queue.js";
import { visitPage, withoutRefreshes } from "./refresh.js";
import type { FetchEvent } from "./scope.js";
import { isOwn, type SiteSettings } from "./settings.js";
import { endsSession, isSignOutUrl, mayEndSession } from "./sign-outs.js";
import { loadOf, noteLoad, noteSignOut, noteUser, submitterOf, tabOf } from "./tabs.js";
import { withOfflineHooks } from "../hooks.js";

interface Source {
  readonly client: string;
  readonly user: string;
  readonly silence: AbortSignal;
}

interface Write extends Source {
  readonly request: Request;
  /** What may be out of date in its page. */
  readonly doubt: "session" | "token" | undefined;
}

const queues = new Map<string, OfflineFetch>();

export function queueOf(settings: SiteSettings, user: string): OfflineFetch {
  const loadWasm = async (): Promise<void> => {
    // A page without the engine could neither retry nor discard a form that the worker's engine has taken.
    if (memory.pagesAllowWasm && allowsWasm(memory.policy)) return loadEngine(settings.wasm ?? memory.wasm);
    throw new BrokerError("LoadFailed", "The Content Security Policy lacks 'wasm-unsafe-eval' in script-src.");
  };
  const queue = queues.get(user) ?? openQueue(settings, user, { loadWasm, onVisit: noteVisit });
  queues.set(user, queue);
  return queue;
}

const isMatched = ({ ofFetch }: SiteSettings, request: Request): boolean =>
  matcherOf(ofFetch.match)(request.url, () => request.clone());

const changesSession = ({ ofForms }: SiteSettings, { url }: Request): boolean =>
  isSignIn(ofForms, url, url) || mayEndSession(url);

/** The site has no option `headers` to put a credential back. Its page knows the passwords whose names do not tell. */
const hasSecret = async ({ request, fields }: Submission, { passwords }: Tab): Promise<boolean> =>
  request.omitted !== undefined ||
  fields.some(([name, value]) => value !== "" && passwords?.includes(name)) ||
  hasPassword(request);

/** Outside `match`, only a write that may have a token or change the session needs the worker. */
export function needsWorker(settings: SiteSettings, { request, clientId }: FetchEvent): boolean {
  const { url, mode, headers, referrer } = request;
  // Firefox would resend another site's form with this site's Origin, which defeats CSRF checks.
  if (mode === "navigate" && !isOwn(referrer)) return false;
  if (isMatched(settings, request)) return true;
  if (!isOwn(url) || mode === "no-cors") return false;
  const type = headers.get("content-type");
  const mayBeUpload = type ? !/urlencoded|json/i.test(type) : Boolean(request.body);
  const mayBeXhr = mode !== "navigate" && !headers.has("x-turbo-request-id");
  // Through a worker, XMLHttpRequest gets no progress events. But the token of a copy has probably expired.
  const needsProgress = mayBeUpload && mayBeXhr && memory.tabs[clientId]?.loads[0]?.from !== "copy";
  const mayHaveToken = isForm(withoutBody(request)) || [...headers.keys()].some(isToken);
  return (mayHaveToken && !needsProgress) || changesSession(settings, request);
}

/** Notes a form that is left to the browser, so that the worker neither takes its flash message nor GETs its action. */
export async function noteUnseenWrite(event: FetchEvent): Promise<void> {
  const { request, resultingClientId = "" } = event;
  await recall();
  if (isSignOutUrl(request.url)) await noteSignOut(event);
  if (!isOwn(request.url) || request.mode === "no-cors" || !isForm(withoutBody(request))) return;
  memory.mayHaveFlash = true;
  noteLoad(tabOf(resultingClientId), { url: request.url, at: now(), from: "form" });
  await remember();
}

export async function answerWrite(settings: SiteSettings, event: FetchEvent): Promise<Response> {
  const { request } = event;
  const client = await submitterOf(event);
  // Only a page without our scripts has no user, such as one that was opened under a copied worker.
  const user = tabOf(client).user ?? (await pageUser());
  const isAttempt = await isAnnounced(request, false).catch(() => false);
  const send = (silence: AbortSignal): Promise<Response> =>
    isAttempt ? queueOf(settings, user).fetch(request) : submit(settings, event, { client, user, silence });
  try {
    return await watchingLink((silence) => withoutRefreshes(silence, () => send(silence)));
  } finally {
    event.waitUntil(remember());
  }
}

async function submit(settings: SiteSettings, event: FetchEvent, source: Source): Promise<Response> {
  const { request } = event;
  const head = withoutBody(request);
  const tab = tabOf(source.client);
  const write: Write = { ...source, request, doubt: await doubtAbout(tab, head) };
  const mayQueue = isMatched(settings, request) && !changesSession(settings, request);
  // A body that can't be copied, as on a full disk, may still be sent.
  const sent =
    mayQueue || write.doubt || mayEndSession(request.url)
      ? await withBodyOf(request, head)
          .then(submissionOf)
          .catch(() => undefined)
      : undefined;
  // Not after the answer, because there may be none.
  if (endsSession(request, sent?.fields)) await noteSignOut(event);
  const { userSince } = memory;
  const isQueueable = mayQueue && sent && !(await hasSecret(sent, tab));
  const response = await (isQueueable ? sendOrQueue(settings, write, sent) : sendOnly(settings, write, sent));
  // A slow answer must not bring back a user who has signed out meanwhile.
  if (!isUsable(response) || isQueued(response) || memory.userSince !== userSince) return response;
  if (mayQueue || isForm(head)) memory.mayHaveFlash = true;
  // It may have been a sign-out too, and the next page may be on another site.
  if (mayEndSession(request.url) && response.status < 400) await noteUser("", now());
  notePage(event, response, now());
  return response;
}

async function doubtAbout(tab: Tab, request: StoredRequest): Promise<Write["doubt"]> {
  const page = pageOf(request);
  const load = loadOf(tab, page);
  if (!load || (tab.user ?? memory.user) !== memory.user) return "session";
  // The check would send a GET to a URL that was only posted to.
  const mayBePosted = load.from === "form" || load.from === "unseen";
  if (mayBePosted && (await visitedPage(request)) === page && (await findCopy(page))?.kind !== "page") return undefined;
  if (load.from === "copy" || load.from === "history" || load.at < memory.signedAt) return "session";
  return load.at < memory.visitedAt ? "token" : undefined;
}

async function sendOrQueue(
  settings: SiteSettings,
  { request, client, user, doubt, silence }: Write,
  sent: Submission,
): Promise<Response> {
  // Nobody could tell whether a form that went into a stalled link has arrived.
  const isStale = isSilent() || doubt === "session" || (doubt === "token" && hasToken(sent));
  const submitted: Submitted = { client, isStale, ...(!settings.isWaitGiven && { endOfWait: silence }) };
  const response = await queueOf(settings, user).fetch(request, withOfflineHooks({}, { submitted }));
  if (isStale) noteVisit();
  const isRefused = response.status >= 400 && response.status < 500;
  if (!isQueued(response) && !isRefused)
    await noteChanges(user, [{ ...(await receiptOf(uuid(), sent.request, "")), at: now() }]);
  return response;
}

async function sendOnly(settings: SiteSettings, write: Write, sent: Submission | undefined): Promise<Response> {
  const { request, doubt } = write;
  const renewed = doubt && sent && hasToken(sent) ? await withCurrentToken(write, sent) : request;
  const noteSession = (): void => {
    if (request.mode === "navigate" || changesSession(settings, request)) memory.signedAt = now();
  };
  // The cookie changes before any page names the new user.
  noteSession();
  return fetch(renewed)
    .catch(() => Response.error())
    .finally(noteSession);
}

/** Gives the request unchanged if its page can't be loaded, or is now another user's. */
async function withCurrentToken({ request, user }: Write, sent: Submission): Promise<Request> {
  const page = await visitedPage(sent.request);
  if (!page || !isOwn(page)) return request;
  const html = readHtml((await (await readBody(await visitPage(page)))?.text()) ?? "");
  if (html.tokens.length + html.forms.length === 0 || (html.user ?? "") !== user) return request;
  const { method, credentials, redirect, referrer, referrerPolicy } = request;
  const headers = new Headers(request.headers);
  const [url, body] = await renewTokens(headers, sent, html);
  return new Request(url, { method, headers, body, credentials, redirect, referrer, referrerPolicy });
}
