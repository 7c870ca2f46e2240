// The cache of the current user's pages and files, and its limits. Sizes are bytes.
import { readBytes } from "../forms/content.js";
import { coalesced } from "../../shared/coalesce.js";
import { memory } from "./memory.js";

const CACHE = "pocket-broker:site-copies";
/** It is on the key, because an opaque response takes no header. */
const HEADER = "pocket-broker-copy";

const MIB = 1024 * 1024;
const LARGEST_COPY = 5 * MIB;
const LIMIT = 100 * MIB;
const MOST_COPIES = 1_000;
/** Of the room that the site's other data leaves. The rest is for unsent forms. */
const SHARE = 0.25;
/** Chromium charges up to this much for a response whose size it hides. */
const PADDING = 15 * MIB;
/** Milliseconds after which a body counts as a stream. */
const READ_TIMEOUT = 60_000;

export interface Entry {
  key: string;
  kind: "page" | "redirect" | "fragment" | "file" | "image" | "opaque" | "note";
  /** When the server was asked for it. */
  at: number;
  size: number;
  /** The request's values of the headers that the response's `Vary` names. */
  varies?: [name: string, value: string | null][];
}

/** The key of something that is about a URL, but is not its page. */
export const keyFor = (topic: string, url: string): string =>
  `${location.origin}/pocket-broker-${topic}?${encodeURIComponent(url)}`;

const entryOf = ({ url, headers }: Request): Entry => ({ ...JSON.parse(headers.get(HEADER) ?? "{}"), key: url });
const sizeOf = (entries: Entry[]): number => entries.reduce((sum, { size }) => sum + size, 0);

/** Oldest first. */
export const listCopies = async (): Promise<Entry[]> => (await (await caches.open(CACHE)).keys()).map(entryOf);

/** With `asked`, it gives a copy only if that request matches the copy's `Vary` headers. */
export async function findCopy(key: string, asked?: Request): Promise<(Entry & { response: Response }) | undefined> {
  try {
    const cache = await caches.open(CACHE);
    const [request] = await cache.keys(key, { ignoreVary: true });
    const response = request && (await cache.match(key, { ignoreVary: true }));
    const copy = request && response && { ...entryOf(request), response };
    return asked && copy?.varies?.some(([name, value]) => asked.headers.get(name) !== value) ? undefined : copy;
  } catch {
    // The site must work online without its cache.
    return undefined;
  }
}

export const deleteCopy = async (key: string): Promise<unknown> => (await caches.open(CACHE)).delete(key);
/** Never rejects, because a sign-out must not fail with the storage. */
export const deleteCopies = (): Promise<unknown> => caches.delete(CACHE).catch(() => {});

/** Consumes the body. Gives undefined if it is too large, does not end or breaks off. */
export async function readBody(response: Response): Promise<Blob | undefined> {
  const [body, end] = await readBytes(response, LARGEST_COPY + 1, READ_TIMEOUT, READ_TIMEOUT);
  return end === "whole" ? body : undefined;
}

const waiting = new Map<string, [Entry, Response]>();

/** Never rejects. `body` is what `readBody` gave. A response whose body is unread is stored as it is. */
export function keepCopy(entry: Omit<Entry, "size">, response: Response, body?: Blob): Promise<void> {
  // Navigations and Turbo check `redirected`, which the browser sets anew only for a new Response.
  const isRebuilt = body && (response.bodyUsed || !response.body);
  const copy = isRebuilt ? new Response(body, response) : response;
  if (isRebuilt) copy.headers.delete("vary");
  waiting.set(entry.key, [{ ...entry, size: entry.kind === "opaque" ? PADDING : (body?.size ?? 0) }, copy]);
  // Without a copy, the page still works online.
  return storeWaiting().catch(() => {});
}

/** Room is made first, so the limit holds at every moment. */
const storeWaiting = /* @__PURE__ */ coalesced(async (): Promise<void> => {
  const batch = [...waiting.values()];
  waiting.clear();
  const { userSince } = memory;
  // If the user changes from here on, this is the deleted cache.
  const cache = await caches.open(CACHE);
  const stored = (await cache.keys()).map(entryOf);
  const byKey = new Map(stored.map((entry) => [entry.key, entry]));
  const added = batch.filter(([{ key, at }]) => at >= Math.max(userSince, byKey.get(key)?.at ?? 0));
  for (const [entry] of added) byKey.set(entry.key, entry);
  const { quota = Infinity, usage = 0 } = (await navigator.storage?.estimate?.()) ?? {};
  const room = quota - Math.max(0, usage - sizeOf(stored));
  const dropped = surplus([...byKey.values()], Math.min(LIMIT, room * SHARE));
  for (const key of dropped) await cache.delete(key);
  for (const [{ key, ...entry }, response] of added) {
    if (dropped.has(key)) continue;
    try {
      await cache.put(new Request(key, { headers: { [HEADER]: JSON.stringify(entry) } }), response);
    } catch (error) {
      // The disk is fuller than the estimate says, and the next form needs the room more.
      if ((error as Error).name === "QuotaExceededError") await deleteCopies();
    }
  }
});

/** The keys that do not fit. Images give way first, then opaque files, then the oldest. So a note outlasts the copies before it. */
function surplus(entries: Entry[], limit: number): Set<string> {
  const rank = ({ kind }: Entry): number => ["opaque", "image"].indexOf(kind);
  const keys = new Set<string>();
  let size = sizeOf(entries);
  for (const entry of entries.sort((one, other) => rank(other) - rank(one) || one.at - other.at)) {
    if (size <= limit && entries.length - keys.size <= MOST_COPIES) break;
    keys.add(entry.key);
    size -= entry.size;
  }
  return keys;
}
