// The pages that the worker loads by itself. Such a load may renew a token or take a flash message, so none overlaps a form.
import { readHtml } from "../forms/html.js";
import { unlessAborted } from "../../shared/abort.js";
import { within } from "../../shared/waiting.js";
import { changesKey, changesSince } from "./changes.js";
import { deleteCopy, keepCopy, keyFor, listCopies, readBody } from "./copies.js";
import { copyFiles } from "./files.js";
import { isSilent } from "./link.js";
import { filesIn, isHtml } from "./markup.js";
import { memory, noteVisit, now } from "./memory.js";
import { fetchUnlessSilent, isGone, isUsable, TOO_MANY_REQUESTS } from "./network.js";
import { keepPage } from "./pages.js";
import { isOwn, type SiteSettings } from "./settings.js";
import { noteUser } from "./tabs.js";

/** Milliseconds after which a page of `ahead` is loaded again. */
const AHEAD_AGE = 86_400_000;
/** Milliseconds after which a page that the server has refused is tried again. */
const REFUSAL_AGE = 600_000;
/** Milliseconds for which a form waits for a load that has begun. */
const LONGEST_DELAY = 5_000;

const formsUnderWay = new Set<Promise<unknown>>();
let loading: Promise<unknown> = /* @__PURE__ */ Promise.resolve();

export function withoutRefreshes<T>(silence: AbortSignal, send: () => Promise<T>): Promise<T> {
  // The form matters more than a load that hangs.
  const sending: Promise<T> = within(LONGEST_DELAY, unlessAborted(loading, silence))
    .then(send, send)
    .finally(() => formsUnderWay.delete(sending));
  formsUnderWay.add(sending);
  return sending;
}

/** Gives `Response.error()` if the site can't be reached. */
export async function visitPage(url: string): Promise<Response> {
  noteVisit();
  return fetchUnlessSilent(new Request(url, { cache: "no-store", headers: { Accept: "text/html" } })).finally(
    noteVisit,
  );
}

/** What is left when it has to stop is found again after the next page. */
export async function refreshPages(settings: SiteSettings): Promise<void> {
  const { userSince } = memory;
  for (const url of await duePages(settings)) {
    while (formsUnderWay.size > 0) await Promise.allSettled(formsUnderWay);
    if (memory.mayHaveFlash || memory.userSince !== userSince || isSilent()) return;
    const at = now();
    const visit = visitPage(url);
    loading = visit;
    const response = await visit;
    if (response.status === TOO_MANY_REQUESTS) return;
    if (!isUsable(response)) continue;
    await copyPage(url, response, at, settings.ahead.includes(url));
    memory.wanted = memory.wanted.filter((other) => other !== url);
  }
}

async function duePages({ ahead, ofForms }: SiteSettings): Promise<string[]> {
  const copies = await listCopies();
  const times = new Map(copies.map(({ key, at }) => [key, at]));
  const timeOf = (key: string): number => times.get(key) ?? 0;
  const due = [...memory.wanted];
  for (const { key, kind, at } of copies) {
    if (kind === "page" && timeOf(changesKey(key)) > at && (await changesSince(key, at)).length > 0) due.push(key);
  }
  // A server may remember a page that it has refused, and go there after the sign-in.
  if (!ofForms.signIn || memory.user) due.push(...ahead.filter((url) => now() - timeOf(url) > AHEAD_AGE));
  return [...new Set(due)].filter((url) => now() - timeOf(keyFor("refused", url)) > REFUSAL_AGE);
}

async function copyPage(url: string, response: Response, at: number, mayRedirect: boolean): Promise<void> {
  const body = isHtml(response) && isOwn(response.url) ? await readBody(response) : undefined;
  if (!response.bodyUsed) await response.body?.cancel();
  const source = (await body?.text()) ?? "";
  const { user } = readHtml(source);
  await noteUser(user ?? memory.user, at);
  // The editor of a deleted record may redirect, with a warning that no copy should repeat.
  const hasMoved = response.redirected && !mayRedirect;
  if (isGone(response) || hasMoved) await deleteCopy(url);
  if (!body || hasMoved || response.status !== 200)
    return keepCopy({ key: keyFor("refused", url), kind: "note", at }, new Response());
  await copyFiles(filesIn(source, response.url));
  await keepPage(new Request(url), response, body, at);
  // Only a URL of `ahead` is known to change nothing. A redirect to a sign-in without our tags must not replace its page.
  if (response.redirected && url !== response.url && (user ?? "") === memory.user)
    await keepCopy({ key: url, kind: "redirect", at }, Response.redirect(response.url));
}
