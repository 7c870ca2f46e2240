// The forms that were sent from each page, so that an older copy of it does not pass for current.
import { pageOf } from "../forms/fields.js";
import { withoutFiles } from "../forms/receipts.js";
import type { Receipt } from "../util/forms-hook.js";
import { findCopy, keepCopy, keyFor } from "./copies.js";
import { memory, now } from "./memory.js";
import { withoutQuery } from "./settings.js";

const PER_PAGE = 5;

/** An editor is often reached with several queries, so the forms are filed by path. */
export const changesKey = (url: string): string => keyFor("changes", withoutQuery(url));

/** An editor that was loaded into another page often has a page of its own at its action. */
const pagesOf = ({ request }: Receipt): string[] => [pageOf(request), request.url];
const read = async (key: string): Promise<Receipt[]> => (await findCopy(key))?.response.json() ?? [];

let writing: Promise<void> = /* @__PURE__ */ Promise.resolve();

/** Never rejects, because the forms have been sent in any case. */
export function noteChanges(user: string, receipts: Receipt[]): Promise<void> {
  const write = async (): Promise<void> => {
    for (const key of new Set(receipts.flatMap(pagesOf).map(changesKey))) {
      const added = receipts.filter((receipt) => pagesOf(receipt).map(changesKey).includes(key)).map(withoutFiles);
      const body = new Blob([JSON.stringify(newest([...(await read(key)), ...added]))]);
      if (user === memory.user) await keepCopy({ key, kind: "note", at: now() }, new Response(), body);
    }
  };
  writing = writing.then(write).catch(() => {});
  return writing;
}

function newest(receipts: Receipt[]): Receipt[] {
  const byPage = new Map<string, Receipt[]>();
  for (const receipt of receipts) {
    const page = pageOf(receipt.request);
    byPage.set(page, [...(byPage.get(page) ?? []), receipt].slice(-PER_PAGE));
  }
  return [...byPage.values()].flat().sort((one, other) => one.at - other.at);
}

/** The forms that a copy of `url` from the instant `at` lacks, oldest first. */
export async function changesSince(url: string, at: number): Promise<Receipt[]> {
  await writing;
  const receipts = await read(changesKey(url));
  return receipts.filter((receipt) => receipt.at > at && pagesOf(receipt).some((page) => mayBeSame(page, url)));
}

/** "?id=1" and "?id=2" are two records. A value that is itself a path or a query only says where to go afterwards. */
function mayBeSame(one: string, other: string): boolean {
  const query = new URL(other).searchParams;
  const agrees = ([name, value]: [string, string]): boolean =>
    !query.has(name) || query.getAll(name).includes(value) || /^\/|=[^=]/.test(value);
  return withoutQuery(one) === withoutQuery(other) && [...new URL(one).searchParams].every(agrees);
}
