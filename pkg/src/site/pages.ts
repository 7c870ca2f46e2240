// Pages and their fragments: from the network while the site answers, otherwise from their copies.
import { changesSince } from "./changes.js";
import { deleteCopy, findCopy, keepCopy, keyFor, readBody } from "./copies.js";
import { isStillSilent, noteAnswer } from "./link.js";
import { isHtml, isWholePage, userIn } from "./markup.js";
import { type Load, memory, now, remember, type Tab } from "./memory.js";
import { fetchUnlessSilent, inBackground, isUsable, untilCopied } from "./network.js";
import { type FetchEvent, scope, tell } from "./scope.js";
import { isOwn, withoutHash } from "./settings.js";
import { loadOf, noteLoad, noteUser, tabOf } from "./tabs.js";

/** The last navigation that was redirected. The browser hides the target, but then asks for it on behalf of the same client. */
let redirected: { client: string; url: string } | undefined;

const tabFor = ({ request, clientId, resultingClientId = "" }: FetchEvent): Tab =>
  tabOf(request.mode === "navigate" ? resultingClientId : clientId);

function wantsFragment({ headers, mode }: Request): boolean {
  const has = (...names: string[]): boolean => names.some((name) => headers.has(name));
  return (
    mode !== "navigate" &&
    has("hx-request", "turbo-frame", "x-requested-with") &&
    !has("hx-boosted", "hx-history-restore-request")
  );
}

const isVisit = ({ headers }: Request): boolean =>
  headers.has("x-turbo-request-id") || headers.has("hx-request") || /^text\/html/.test(headers.get("accept") ?? "");

export async function answerPage(event: FetchEvent): Promise<Response> {
  const { request } = event;
  const at = now();
  const finding = copyFor(request);
  const isHopeless = (await isStillSilent()) && (await finding);
  const response = isHopeless ? Response.error() : await fetchUnlessSilent(request, finding);
  if (isUsable(response)) {
    notePage(event, response, at);
    return response;
  }
  await untilCopied();
  // The user may have changed during the wait.
  const copy = await copyFor(request);
  if (!copy) return response;
  const tab = tabFor(event);
  if (wantsFragment(request))
    noteLoad(tab, { url: request.referrer, at: loadOf(tab, request.referrer)?.at ?? at, from: "copy" });
  else noteLoad(tab, { url: withoutHash(request.url), at: copy.at, from: "copy" });
  inBackground(event, noteOwner(event, memory.user).then(remember));
  return copy.response;
}

async function copyFor(request: Request): ReturnType<typeof findCopy> {
  const url = withoutHash(request.url);
  if (!wantsFragment(request)) return findCopy(url);
  // A fragment often has the URL of its whole page, from which only Turbo can pick it.
  const copy =
    (await findCopy(keyFor("fragment", url))) ?? (request.headers.has("turbo-frame") ? await findCopy(url) : undefined);
  if (!copy) return undefined;
  // The panel warns only about whole pages, so an outdated editor is withheld.
  const changes = await Promise.all([url, request.referrer].filter(isOwn).map((page) => changesSince(page, copy.at)));
  return changes.flat().length > 0 && /<form\b/i.test(await copy.response.clone().text()) ? undefined : copy;
}

/** Learns from the server's answer to a GET or a form, and copies it if it may be shown again. Leaves its body unread. */
export function notePage(event: FetchEvent, response: Response, at: number): void {
  const { request, resultingClientId: client } = event;
  const isGet = request.method === "GET";
  const url = withoutHash(response.url || request.url);
  const from = request.cache === "force-cache" ? "history" : isGet || response.redirected ? "network" : "form";
  if (from !== "history") noteAnswer();
  if (isGet && client && response.type === "opaqueredirect" && redirected?.client !== client)
    redirected = { client, url };
  if (!isHtml(response) || !isOwn(url)) return;
  if (wantsFragment(request)) {
    if (isGet && response.status === 200) inBackground(event, copyFragment(request, response.clone(), at));
    return;
  }
  const mayHaveFlash = from === "network" && memory.mayHaveFlash;
  const load: Load = { url, at, from, lacksCopy: mayHaveFlash && response.ok };
  // The HTML that another script loads does not make the page that the user sees any newer.
  if (request.mode === "navigate" || (from !== "form" && isVisit(request))) noteLoad(tabFor(event), load);
  if (from === "network") memory.mayHaveFlash = false;
  inBackground(event, readPage(event, response.clone(), load, mayHaveFlash).finally(remember));
}

async function copyFragment({ url }: Request, response: Response, at: number): Promise<void> {
  const body = await readBody(response);
  if (body) await keepCopy({ key: keyFor("fragment", withoutHash(url)), kind: "fragment", at }, response, body);
}

async function readPage(
  event: FetchEvent,
  response: Response,
  { url, at, from }: Load,
  mayHaveFlash: boolean,
): Promise<void> {
  const asked = redirected && redirected.client === event.resultingClientId ? redirected.url : event.request.url;
  const body = await readBody(response);
  const html = (await body?.text()) ?? "";
  const user = userIn(html);
  if (user !== undefined) await Promise.all([noteOwner(event, user), from !== "history" && noteUser(user, at)]);
  if (from !== "network" || at < memory.userSince) return;
  if (isGone(response)) await deleteCopy(url);
  if (!body || response.status !== 200) return;
  // "Saved" would be false on a copy, and no rule finds it in every site's markup.
  if (mayHaveFlash) return;
  // Some servers answer a boosted link with a fragment.
  if (event.request.mode === "navigate" || isWholePage(html))
    await keepPage(event.request.method === "GET" ? withoutHash(asked) : url, response, body, at);
}

async function noteOwner(event: FetchEvent, user: string): Promise<void> {
  if (event.request.mode === "navigate") tabFor(event).user ??= user;
  // htmx keeps the old head, with the tag of the last user.
  else if (event.request.headers.has("hx-boosted")) tell(await scope.clients.get(event.clientId), { user });
}

export const isGone = ({ status }: Response): boolean => status === 404 || status === 410;

/** `asked` may have redirected to the response's URL. */
export async function keepPage(asked: string, response: Response, body: Blob, at: number): Promise<void> {
  const key = withoutHash(response.url);
  await keepCopy({ key, kind: "page", at }, response, body);
  // A redirect to a sign-in without our tags must not replace the page.
  if (asked !== key && (userIn(await body.text()) ?? "") === memory.user)
    await keepCopy({ key: asked, kind: "redirect", at }, Response.redirect(key));
}
