// What a service worker has seen and a page needs to know. Without a note, a form is handled as it is without a worker.
import type { StoredRequest } from "../types/http.js";
import { pageOf } from "./fields.js";

const CACHE = "pocket-broker:receipts";
/** So many of the newest are kept. */
const KEPT = 100;

export async function writeNote(name: string, text: string): Promise<void> {
  const cache = await caches.open(CACHE);
  await cache.put(name, new Response(text));
  for (const old of (await cache.keys()).slice(0, -KEPT)) await cache.delete(old);
}

export const readNote = async (name: string): Promise<string | undefined> =>
  (await globalThis.caches?.match(name, { cacheName: CACHE }).catch(() => undefined))?.text();

export async function deleteNote(name: string): Promise<void> {
  if (await caches.has(CACHE)) await (await caches.open(CACHE)).delete(name);
}

const nameOf = (url: string): string => `/pocket-broker-posted?${encodeURIComponent(url)}`;

/** A navigation with this form has got a page. That page has the URL of the form's action, which a GET may run again. */
export async function notePostedPage(request: StoredRequest): Promise<void> {
  const page = await visitedPage(request);
  if (page && page !== request.url) await writeNote(nameOf(request.url), page);
}

/** The form's page or, if that was the answer to a POST, the last page before it that was loaded with GET. */
export async function visitedPage(request: StoredRequest): Promise<string | undefined> {
  const page = pageOf({ ...request, url: "" });
  return page ? ((await readNote(nameOf(page))) ?? page) : undefined;
}
