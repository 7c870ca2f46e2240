// The server's words may be private, and a broker can't edit a message. So those of a user's failed forms are stored here.
import type { Row } from "../fetch/host.js";
import { dropOthersReceipts } from "./receipts.js";
import type { Site } from "./site.js";
import { type Notes, notesIn } from "./worker-notes.js";

const CACHE = "pocket-broker:quotes:";
const KEPT = 500;
/** So many characters of a refusal are repeated in `lastError`. */
const IN_ERROR = 500;

export const quotesOf = ({ user = "" }: Site): Notes => notesIn(CACHE + user, KEPT);

/** Resolves with whether it has stored them. Otherwise they stay with their form. */
export const keepQuote = async (site: Site, name: string, words: string): Promise<boolean> =>
  Boolean(site.user) && quotesOf(site).write(name, words);

export const withWords = (sentence: string, words: string): string =>
  words ? `${sentence.replace(/\.$/, "")}: ${words.slice(0, IN_ERROR)}` : sentence;

/** Gives the function that puts the quotes of these failed forms into their rows. */
export async function readQuotes(site: Site, ids: string[]): Promise<(row: Row) => Row> {
  const quotes = new Map(await Promise.all(ids.map(async (id) => [id, await quotesOf(site).read(`/${id}`)] as const)));
  return (row): Row => {
    const words = row.headers["HttpBody"] === "" && quotes.get(row.messageId);
    if (!words) return row;
    const lastError = row.reason?.kind === "refused" ? withWords(String(row.lastError), words) : row.lastError;
    return { ...row, lastError, headers: { ...row.headers, HttpBody: words } };
  };
}

/** Never rejects. Each page repeats it. */
export async function deleteOthersQuotes(user: string): Promise<void> {
  const names = (await globalThis.caches?.keys().catch(() => [])) ?? [];
  const others = names.filter((name) => name.startsWith(CACHE) && name !== CACHE + user);
  await Promise.allSettled([dropOthersReceipts(user), ...others.map((name) => caches.delete(name))]);
}
