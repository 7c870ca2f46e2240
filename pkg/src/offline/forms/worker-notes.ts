// What a service worker has seen and a page needs to know. Without a note, a form is handled as it is without a worker.
import type { StoredRequest } from "../../shared/types/request.js";
import { pageOf } from "./fields.js";

/** Texts in a cache. Each name is a URL's path, so it begins with a slash. */
export interface Notes {
  /** Resolves with whether it has stored the note. */
  write(name: string, text: string): Promise<boolean>;
  read(name: string): Promise<string | undefined>;
  delete(name: string): Promise<void>;
}

/** Keeps so many of the newest. */
export function notesIn(cacheName: string, kept: number): Notes {
  const write = async (name: string, text: string): Promise<boolean> => {
    const cache = await caches.open(cacheName);
    await cache.put(name, new Response(text));
    for (const old of (await cache.keys()).slice(0, -kept)) await cache.delete(old);
    return true;
  };
  return {
    write: (name, text) => write(name, text).catch(() => false),
    read: async (name) => (await globalThis.caches?.match(name, { cacheName }).catch(() => undefined))?.text(),
    async delete(name): Promise<void> {
      if (await caches.has(cacheName)) await (await caches.open(cacheName)).delete(name);
    },
  };
}

export const notes: Notes = /* @__PURE__ */ notesIn("pocket-broker:receipts", 100);

const nameOf = (url: string): string => `/pocket-broker-posted?${encodeURIComponent(url)}`;

/** A navigation with this form has got a page. That page has the URL of the form's action, which a GET may run again. */
export async function notePostedPage(request: StoredRequest): Promise<void> {
  const page = await visitedPage(request);
  if (page && page !== request.url) await notes.write(nameOf(request.url), page);
}

/** The form's page or, if that was the answer to a POST, the last page before it that was loaded with GET. */
export async function visitedPage(request: StoredRequest): Promise<string | undefined> {
  const page = pageOf({ ...request, url: "" });
  return page ? ((await notes.read(nameOf(page))) ?? page) : undefined;
}
