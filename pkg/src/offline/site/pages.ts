// Pages and their fragments: from the network while the site answers, otherwise from their copies.
import { readHtml } from "../forms/html.js";
import { withoutHash } from "../http/target.js";
import { headerRedirectOf } from "../http/verdict.js";
import { changesSince } from "./changes.js";
import { deleteCopy, type Entry, findCopy, keepCopy, keyFor, readBody } from "./copies.js";
import { isStillSilent, noteAnswer } from "./link.js";
import { isHtml } from "./markup.js";
import { type Load, memory, now, remember, type Tab } from "./memory.js";
import { fetchUnlessSilent, inBackground, isGone, isUsable, untilCopied } from "./network.js";
import { allowsWasm, policyOf } from "./policy.js";
import { type FetchEvent, scope, tell } from "./scope.js";
import { isOwn } from "./settings.js";
import { isSignOutUrl } from "./sign-outs.js";
import { loadOf, noteLoad, noteSignOut, noteUser, tabOf } from "./tabs.js";

/** With these, one URL has a page and several fragments, whether or not the server says so in `Vary`. */
const FRAGMENT_HEADERS = ["accept", "hx-request", "hx-target", "turbo-frame", "x-requested-with"];
/** These differ between a navigation and a visit by Turbo or htmx, to which a whole page is the same. */
const SAME_FOR_PAGES = /^(accept|user-agent|upgrade-insecure-requests|x-requested-with|(sec|hx|turbo|x-turbo)-.*)$/;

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

function wantsPage(request: Request): boolean {
  const { mode, headers } = request;
  const isVisit = headers.has("x-turbo-request-id") || headers.has("hx-request");
  return (
    mode === "navigate" || ((isVisit || /^text\/html/.test(headers.get("accept") ?? "")) && !wantsFragment(request))
  );
}

const isPrefetch = ({ headers }: Request): boolean => [...headers.keys()].some((name) => name.endsWith("purpose"));

const namesUser = async (response: Response): Promise<boolean> =>
  isHtml(response) && Boolean(readHtml((await (await readBody(response.clone()))?.text()) ?? "").user);

const fragmentKey = ({ url, headers }: Request): string =>
  keyFor("fragment", [withoutHash(url), ...FRAGMENT_HEADERS.map((name) => headers.get(name))].join(" "));

export async function answerPage(event: FetchEvent): Promise<Response> {
  const { request } = event;
  const at = now();
  const finding = copyFor(request);
  const isHopeless = (await isStillSilent()) && (await finding);
  const maySignOut = isSignOutUrl(request.url) && wantsPage(request) && !isPrefetch(request);
  const response = isHopeless ? Response.error() : await fetchUnlessSilent(request, maySignOut || finding);
  if (isUsable(response)) {
    // A page that only asks "Are you sure?" still names its user.
    if (maySignOut && !(await namesUser(response))) await noteSignOut(event);
    notePage(event, response, at);
    return response;
  }
  await untilCopied();
  // The user may have changed during the wait.
  const copy = await copyFor(request);
  if (!copy && maySignOut) await noteSignOut(event);
  if (!copy) return response;
  const tab = tabFor(event);
  if (!wantsPage(request))
    noteLoad(tab, { url: request.referrer, at: loadOf(tab, request.referrer)?.at ?? at, from: "copy" });
  else noteLoad(tab, { url: withoutHash(request.url), at: copy.at, from: "copy" });
  inBackground(event, noteOwner(event, memory.user).then(remember));
  return copy.response;
}

async function copyFor(request: Request): ReturnType<typeof findCopy> {
  // A script that asks past the browser's cache wants the server's answer. A page that is reloaded asks so too.
  if (/reload|no-cache/.test(request.cache) && !wantsPage(request) && !wantsFragment(request)) return undefined;
  const url = withoutHash(request.url);
  const found = await findCopy(url, request);
  const page = found && ["page", "redirect", "image"].includes(found.kind) ? found : undefined;
  // Only Turbo can pick a fragment from its whole page.
  const fragment = (await findCopy(fragmentKey(request), request)) ?? (request.headers.has("turbo-frame") && page);
  if (fragment && !(await isOutdatedEditor(request, fragment.response, fragment.at))) return fragment;
  return wantsPage(request) ? page : undefined;
}

/** The panel warns only about whole pages. */
async function isOutdatedEditor({ url, referrer }: Request, copy: Response, at: number): Promise<boolean> {
  const changes = await Promise.all([url, referrer].filter(isOwn).map((page) => changesSince(withoutHash(page), at)));
  return changes.flat().length > 0 && /<form\b/i.test(await copy.clone().text());
}

/** Learns from the server's answer to a GET or a form, and copies it if it may be shown again. Leaves its body unread. */
export function notePage(event: FetchEvent, response: Response, at: number): void {
  const { request } = event;
  const isGet = request.method === "GET";
  const url = withoutHash(response.url || request.url);
  const from = request.cache === "force-cache" ? "history" : isGet || response.redirected ? "network" : "form";
  if (from !== "history") noteAnswer();
  if (isGet && (hasMoved(response) || isGone(response))) inBackground(event, dropCopy(request, response));
  if (!isHtml(response) || !isOwn(url)) return;
  const mayHaveFlash = from === "network" && memory.mayHaveFlash && !wantsFragment(request);
  const load: Load = { url, at, from, lacksCopy: mayHaveFlash && response.ok };
  // The HTML that another script loads does not make the page that the user sees any newer.
  if (request.mode === "navigate" || (from !== "form" && wantsPage(request))) noteLoad(tabFor(event), load);
  if (mayHaveFlash) memory.mayHaveFlash = false;
  // "Saved" would be false on a copy, and no rule finds it in every site's markup.
  const mayCopy = from === "network" && response.status === 200 && !mayHaveFlash;
  inBackground(event, readPage(event, response.clone(), load, mayCopy).finally(remember));
}

/** A GET that redirects may have changed a record, and a copy would pretend to do that again. */
const hasMoved = (response: Response): boolean =>
  response.type === "opaqueredirect" || response.redirected || headerRedirectOf(response) !== undefined;

async function dropCopy(request: Request, response: Response): Promise<void> {
  const key = wantsPage(request) ? withoutHash(request.url) : fragmentKey(request);
  if (isGone(response) || (await findCopy(key))?.kind !== "redirect") await deleteCopy(key);
}

async function readPage(event: FetchEvent, response: Response, { at, from }: Load, mayCopy: boolean): Promise<void> {
  const { request } = event;
  const body = await readBody(response);
  const { user, isFragment } = readHtml(wantsFragment(request) ? "" : ((await body?.text()) ?? ""));
  if (user !== undefined) await Promise.all([noteOwner(event, user), from !== "history" && noteUser(user, at)]);
  if (!body || !mayCopy) return;
  // Some servers answer a boosted link with a fragment.
  if (request.mode === "navigate" || (!isFragment && (wantsPage(request) || request.method !== "GET")))
    await keepPage(request, response, body, at);
  else if (!hasMoved(response))
    await keepVariant({ key: fragmentKey(request), kind: "fragment", at }, request, response, body);
}

async function noteOwner(event: FetchEvent, user: string): Promise<void> {
  if (event.request.mode === "navigate") tabFor(event).user ??= user;
  // htmx keeps the old head, with the tag of the last user.
  else if (event.request.headers.has("hx-boosted")) tell(await scope.clients.get(event.clientId), { user });
}

export async function keepPage(request: Request, response: Response, body: Blob, at: number): Promise<void> {
  memory.pagesAllowWasm = allowsWasm(policyOf(response, await body.text()));
  await keepVariant({ key: withoutHash(response.url), kind: "page", at }, request, response, body);
}

async function keepVariant(
  entry: Omit<Entry, "size">,
  request: Request,
  response: Response,
  body: Blob,
): Promise<void> {
  const named =
    response.headers
      .get("vary")
      ?.toLowerCase()
      .match(/[\w*-]+/g) ?? [];
  const names = named.filter((name) => entry.kind !== "page" || !SAME_FOR_PAGES.test(name));
  if (names.includes("*")) await deleteCopy(entry.key);
  else await keepCopy({ ...entry, varies: names.map((name) => [name, request.headers.get(name)]) }, response, body);
}
