// Scripts, styles, fonts and images: from the network while the site answers, otherwise from their copies.
import { withoutHash } from "../http/target.js";
import { within } from "../../shared/waiting.js";
import { deleteCopy, findCopy, keepCopy, readBody } from "./copies.js";
import { GRACE, isSilent } from "./link.js";
import { importsIn, isHtml } from "./markup.js";
import { memory, now } from "./memory.js";
import { fetchUnlessSilent, inBackground, isGone, isUsable } from "./network.js";
import { mayFetch, mayFetchAll } from "./policy.js";
import type { FetchEvent } from "./scope.js";
import { isOwn } from "./settings.js";

/** For one page, with all that they import. */
const MOST_FILES = 300;
/** This leaves connections for the user's own requests. */
const AT_ONCE = 3;
/** Milliseconds for which the copy of an opaque file is good. A new one costs a second request. */
const FOREIGN_AGE = 86_400_000;

/** The files that the server has answered for, each with its `userSince`. One that can't be kept is not requested for every page. */
const answered = new Map<string, number>();

/** The files that the worker's policy may have blocked: after a redirect, or before the worker had read that policy. */
const leftToBrowser = new Set<string>();

export const mayAnswerFile = (url: string): boolean => mayFetch(url) && !leftToBrowser.has(withoutHash(url));

export async function answerFile(event: FetchEvent): Promise<Response> {
  const { request } = event;
  const url = withoutHash(request.url);
  const at = now();
  const kinds = ["file", "image", ...(request.mode === "no-cors" ? ["opaque"] : [])];
  const finding = findCopy(url).then((copy) => (copy && kinds.includes(copy.kind) ? copy : undefined));
  // The page has waited already. A script without a copy would keep it blank.
  if (isSilent()) {
    const copy = await finding;
    if (copy) return copy.response;
    if (memory.tabs[event.clientId]?.loads[0]?.from === "copy")
      return within(GRACE, fetch(request)).catch(() => Response.error());
  }
  const response = await fetchUnlessSilent(request, finding);
  if (response.type === "error" && !(await finding) && !mayFetchAll()) {
    // The browser then asks again, and loads it under the page's policy.
    leftToBrowser.add(url);
    return Response.redirect(request.url);
  }
  if (!isUsable(response)) return (await finding)?.response ?? response;
  if (response.type !== "opaque") inBackground(event, keepFile(url, response.clone(), at));
  else if (request.destination !== "image" && at - ((await finding)?.at ?? 0) > FOREIGN_AGE)
    inBackground(event, download(url));
  return response;
}

async function keepFile(key: string, response: Response, at: number): Promise<void> {
  if (response.type === "opaque") return keepCopy({ key, kind: "opaque", at }, response);
  // The imports of a file that was redirected are relative to its final URL, which only the original has.
  const body = await readBody(response.redirected ? response.clone() : response);
  const kind = response.headers.get("content-type")?.startsWith("image/") ? "image" : "file";
  if (isGone(response)) await deleteCopy(key);
  // A script that needs a session may be answered by the sign-in page.
  if (!body || response.status !== 200 || isHtml(response)) return response.body?.cancel().catch(() => {});
  await keepCopy({ key, kind, at }, response, body);
  leftToBrowser.delete(key);
}

async function download(url: string, init?: RequestInit): Promise<void> {
  if (answered.get(url) === memory.userSince || !mayFetch(url)) return;
  const { userSince } = memory;
  const at = now();
  let response = await fetchUnlessSilent(new Request(url, init));
  // Most CDNs allow CORS, and their files then cost only their size.
  if (response.type === "error" && !isOwn(url))
    response = await fetchUnlessSilent(new Request(url, { mode: "no-cors" }));
  if (!isUsable(response)) return;
  await keepFile(url, response, at);
  answered.set(url, userSince);
}

/** Copies those of the files that have no copy, and what they import. */
export async function copyFiles(urls: string[]): Promise<void> {
  const found = new Set(urls.filter((url) => url.startsWith("http")));
  const copyOne = async (url: string): Promise<void> => {
    if (!(await findCopy(url))) await download(url);
    const response = (await findCopy(url))?.response;
    const type = response?.headers.get("content-type") ?? "";
    if (!response || !/css|script/.test(type)) return;
    for (const other of importsIn(await response.text(), type, response.url || url)) found.add(other);
  };
  for (let done = 0; done < Math.min(found.size, MOST_FILES) && !isSilent();) {
    const next = [...found].slice(done, done + AT_ONCE);
    await Promise.all(next.map(copyOne));
    done += next.length;
  }
}

/** Only from the browser's own cache, so the server sees no second request. */
export async function copyImages(urls: string[]): Promise<void> {
  for (const url of urls.filter(isOwn)) await download(url, { cache: "only-if-cached", mode: "same-origin" });
}
