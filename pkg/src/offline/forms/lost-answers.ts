// A page that is left during an attempt never sees the answer, and most form servers would save the repeat as well.
// The service worker outlives the page, so it notes the results of the attempts that pass through it.
import { KEY_HEADER } from "../http/key.js";
import { isServiceWorker, mayBeIntercepted } from "../http/own-attempts.js";
import { withBodyOf, withoutBody } from "../../shared/request/to-stored-request.js";
import type { Decision } from "../http/verdict.js";
import { isUnsure } from "../util/failures.js";
import { within } from "../../shared/waiting.js";
import { decideForm } from "./answer.js";
import { keepQuote, quotesOf } from "./quotes.js";
import { readReply } from "./reply.js";
import type { Site } from "./site.js";
import { awaitAnswer } from "./slow.js";
import { submissionOf } from "./submission.js";
import { notes } from "./worker-notes.js";

/** `at` is when its attempt began, in epoch milliseconds. */
type Noted = Decision & { at?: number };

/** Of the note, and of the Web Lock that the worker holds until it is written. */
const nameOf = (key: string): string => `/pocket-broker-receipt?${encodeURIComponent(key)}`;

export function sendAndNote(site: Site, request: Request, send: typeof fetch): Promise<Response> {
  const { headers, referrer, referrerPolicy, url } = request;
  const key = headers.get(KEY_HEADER);
  if (key === null) return send(request);
  const at = Date.now();
  const reading = withBodyOf(request, withoutBody(request));
  const givenUp = new AbortController();
  const answer = send(request, { signal: givenUp.signal, referrer, referrerPolicy });
  const reply = answer.then((response) => readReply(response.clone())).catch(() => undefined);
  const judge = async (): Promise<Decision | undefined> => {
    const stored = await reading;
    await (site.timeout
      ? within(site.timeout, answer)
      : awaitAnswer(site, url, { body: stored.body ?? null, headers }, answer));
    const read = await reply;
    const decision = read && (await decideForm(read, { site, sent: await submissionOf(stored) }));
    return decision && { body: read.said, ...decision };
  };
  const note = async (): Promise<void> => {
    const decision = await judge().catch((error: Error): Decision | undefined => {
      if (isUnsure(error)) return { verdict: "fail", description: error.message };
      // The page repeats the form, so this request must not arrive later.
      if (!site.timeout) givenUp.abort();
      return undefined;
    });
    // It is safe to repeat a form that was not applied.
    if (!decision || decision.isUnapplied) return;
    const isApart = await keepQuote(site, nameOf(key), decision.body ?? "");
    await notes.write(nameOf(key), JSON.stringify({ ...decision, at, ...(isApart && { body: "" }) }));
  };
  navigator.locks.request(nameOf(key), { mode: "shared" }, note).catch(() => {});
  return answer;
}

/** Waits for an earlier attempt that the worker is still sending. `wasJudged`: a sender has seen the answer to one, and has judged it better than the worker could. */
export async function lostAnswer(
  site: Site,
  key: string,
  wasJudged: boolean,
  signal: AbortSignal,
): Promise<Decision | undefined> {
  const name = nameOf(key);
  const text = await globalThis.navigator?.locks?.request(name, { signal }, () => notes.read(name)).catch(() => {});
  if (typeof text !== "string") return undefined;
  // The notes of 0.3.0 are empty, and mean success.
  const noted: Noted = JSON.parse(text || '{"verdict":"done"}');
  const isOfRetry = Number(noted.at) > Number((await notes.read(`${name}&failed`)) ?? 0);
  if (wasJudged && !isOfRetry) return undefined;
  return { ...noted, body: noted.body || ((await quotesOf(site).read(name)) ?? "") };
}

/** A sender has judged the attempts so far, so their note must not end a retry. */
export async function noteFailure(key: string): Promise<void> {
  if (isServiceWorker() || mayBeIntercepted()) await notes.write(`${nameOf(key)}&failed`, String(Date.now()));
}

/** The note quotes a page, so it goes as soon as it is needless. */
export function forgetAnswer(site: Site, key: string): void {
  const forget = (): unknown => Promise.all([notes, quotesOf(site)].map((each) => each.delete(nameOf(key))));
  globalThis.navigator?.locks?.request(nameOf(key), forget).catch(() => {});
}
