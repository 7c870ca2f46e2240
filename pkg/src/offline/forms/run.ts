// A run of forms from one page shares a visit, as long as each answer shows that another visit would give nothing new.
import type { Message } from "../../broker/index.js";
import type { Html } from "./html.js";
import type { Site } from "./site.js";
import { formIn, type Submission } from "./submission.js";
import { hasToken, mayBeToken } from "./tokens.js";
import { type Visit, visit } from "./visit.js";

/** Milliseconds for which an answer is evidence of the user and the token. */
const LONGEST_GAP = 1_000;

export interface Run {
  readonly page: string;
  readonly visit: Visit;
  /** When the visit began, in epoch milliseconds. A form that is queued later begins a new run. */
  readonly at: number;
  /** The page had the same tokens before and after a form. */
  readonly isStable: boolean;
}

/** The runs whose last form was sent, with the last page that the server has given since. */
const open = new WeakMap<Site, Run & { newest: Html | undefined; until: number }>();

export function continueRun(site: Site, run: Run, newest: Html | undefined): void {
  if (site.user === undefined || site.user === (newest?.user ?? ""))
    open.set(site, { ...run, newest, until: performance.now() + LONGEST_GAP });
}

function tokensIn(html: Html, sent: Submission): unknown[] {
  const own = (formIn(html, sent) ?? []).filter(({ name }) => mayBeToken(name));
  return [...html.tokens.map(([, value]) => value), ...own.map(({ value }) => value)];
}

/** Gives the form's run, and the page that has its token. Throws as `visit` does. */
export async function joinRun(
  site: Site,
  sent: Submission,
  { messageEnqueueTime, headers }: Message,
  signal: AbortSignal,
): Promise<[Run, Html]> {
  const last = open.get(site);
  open.delete(site);
  const isSame = last?.page === sent.page && performance.now() < last.until && Number(messageEnqueueTime) <= last.at;
  // A form that the user retries was not waiting during the run.
  const old = isSame && !sent.wasForbidden && !("HttpStatus" in headers) ? tokensIn(last.visit.html, sent) : undefined;
  if (last && old) {
    if (last.isStable || !hasToken(sent)) return [last, last.visit.html];
    // Some servers give each form a token that is valid for no other.
    const isForAll = new Set(old).size === 1 && last.visit.html.tokens.length > 1;
    if (last.newest?.tokens[0] && (isForAll || formIn(last.newest, sent))) return [last, last.newest];
  }
  const at = Date.now();
  const fresh = await visit(site, sent, signal);
  const isStable = Boolean(old?.length) && String(old) === String(tokensIn(fresh.html, sent));
  return [{ page: sent.page, visit: fresh, at, isStable }, fresh.html];
}
