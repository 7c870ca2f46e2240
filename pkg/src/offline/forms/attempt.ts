// One attempt of a queued form: the visit before it, and the judgement and the receipt after it.
import { KEY_HEADER } from "../http/key.js";
import { isCrossOrigin } from "../http/target.js";
import { fetchSettingsOf } from "../../shared/request/to-stored-request.js";
import { type Decision, headerRedirectOf, type Ruling } from "../http/verdict.js";
import type { StoredRequest } from "../../shared/types/request.js";
import type { Message } from "../../broker/index.js";
import { within } from "../../shared/waiting.js";
import { decideForm, unsure } from "./answer.js";
import type { Html } from "./html.js";
import { forgetAnswer, lostAnswer, noteFailure } from "./lost-answers.js";
import { keepQuote, withWords } from "./quotes.js";
import { receiptOf, type ReceiptStore } from "./receipts.js";
import { PAGE_TIMEOUT, type Reply, readReply } from "./reply.js";
import { continueRun, joinRun, type Run } from "./run.js";
import type { Site } from "./site.js";
import { isForLaravel, submissionOf } from "./submission.js";
import { renewTokens } from "./tokens.js";
import { load, unrecoverable, type Visit, visit } from "./visit.js";
import { newMessages, quote, wordsIn, wordsOfPage } from "./words.js";
import { withOfflineHooks } from "../hooks.js";

export interface Attempt {
  readonly site: Site;
  /** `replay` has none. */
  readonly receipts?: ReceiptStore | undefined;
  run?: Run;
  key?: string;
}

type Queued = Message<StoredRequest>;

/** By message. */
const attempts: WeakMap<object, Attempt> = new WeakMap();

/** Returns the attempt that this message has, or else begins `fresh`. */
export function attemptOf(message: Queued, fresh: Attempt): Attempt {
  const attempt = attempts.get(message) ?? fresh;
  attempts.set(message, attempt);
  return attempt;
}

const briefly = <T>(loading: Promise<T>): Promise<T | undefined> =>
  within(PAGE_TIMEOUT, loading).catch(() => undefined);

export async function prepare(attempt: Attempt, request: Request, message: Queued): Promise<Request | "done"> {
  const { site, receipts } = attempt;
  const { method, headers, signal } = request;
  attempt.key = headers.get(KEY_HEADER) ?? "";
  const kind = message.reason?.kind;
  const wasJudged = "HttpStatus" in message.headers || kind === "answered" || kind === "portal";
  const lost = await lostAnswer(site, attempt.key, wasJudged, signal);
  // A tab may have ended between the receipt and the removal of its form.
  if (await receipts?.has(message.messageId).catch(() => false)) return "done";
  const sent = await submissionOf(message.body, message.reason);
  if (lost) {
    const result = await record(attempt, message, lost, () => briefly(visit(site, sent, signal)));
    if (result.verdict === "fail") throw unrecoverable("unsure", String(result.description), result.body);
    return "done";
  }
  const [run, html] = await joinRun(site, sent, message, signal);
  attempt.run = run;
  const [url, body] = await renewTokens(headers, sent, html);
  // Otherwise Laravel redirects after a refusal as it does after a success.
  if (isForLaravel(sent)) headers.set("accept", "application/json, text/html");
  const init: RequestInit = { ...fetchSettingsOf(sent.request), method, headers, body };
  // A redirect that fails would look like a lost request, and the form would be saved again.
  if (run.visit.failsRedirects) init.redirect = "manual";
  return new Request(url, init);
}

export async function judge(
  attempt: Attempt,
  response: Response,
  message: Queued,
  signal: AbortSignal,
): Promise<Decision["verdict"] | undefined> {
  const { site, run } = attempt;
  const before = run?.visit;
  const sent = await submissionOf(message.body, before && message.reason);
  const reply = await readReply(response, before?.page);
  let newest = reply.html;
  const noting = async <T extends { html: Html }>(loading: Promise<T>): Promise<T | undefined> => {
    const loaded = await briefly(loading);
    newest = loaded?.html;
    return loaded;
  };
  const revisit = (): Promise<Visit | undefined> => noting(visit(site, sent, signal));
  const reload = async (url: string): Promise<Html | undefined> => (await noting(load(site, sent, url, signal)))?.html;
  const decision = await decideForm(reply, { site, sent, before, revisit, reload });
  // htmx would go to this page, which has the server's message.
  const place = decision?.verdict === "done" && attempt.receipts && headerRedirectOf(response);
  const next = place && !isCrossOrigin(place) && (await reload(place));
  // After a redirect that the browser has hidden, our next load has taken the message.
  const unseen = !reply.html && newest && before && wordsIn(newMessages(newest.messages, before.page));
  const body = next ? wordsOfPage(next, before?.page) : reply.said || unseen || "";
  const result = decision
    ? await record(attempt, message, { body, ...decision }, revisit)
    : await quoteForTable(attempt, message, reply);
  if (run && result.verdict === "done") continueRun(site, run, newest);
  // The page would stay on disk after its user has signed out.
  const isPrivate = reply.html && (site.user ?? site.signIn) !== undefined;
  withOfflineHooks(response, { ruling: { ...result, isPrivate } as Ruling });
  return result.verdict;
}

/** Resolves with false if the words must stay in the message, as with `replay`, which has no `unsent` to add them to. */
const storeQuote = async ({ site, receipts }: Attempt, { messageId }: Queued, words: string): Promise<boolean> =>
  receipts !== undefined && keepQuote(site, `/${messageId}`, words);

/** The words to store if the table in http/verdict.ts fails the form. Without any, it stores the start of the body. */
async function quoteForTable(
  attempt: Attempt,
  message: Queued,
  { response, html, text, said }: Reply,
): Promise<Ruling> {
  if (!(await storeQuote(attempt, message, html ? said : quote([text])))) return html ? { body: said } : {};
  return { body: "", ...(!html && { description: `The server answered ${response.status}.` }) };
}

/** Stores what must outlast the attempt. A form is done only once its receipt is stored. */
async function record(
  attempt: Attempt,
  message: Queued,
  decision: Decision,
  revisit: () => Promise<Visit | undefined>,
): Promise<Decision> {
  const { site, receipts, run, key = message.messageId } = attempt;
  const { body: words = "" } = decision;
  if (decision.verdict !== "done") {
    await noteFailure(key);
    if (await storeQuote(attempt, message, words)) return { ...decision, body: "" };
    const isRefused = decision.verdict === "fail" && decision.kind === "refused";
    return isRefused ? { ...decision, description: withWords(String(decision.description), words) } : decision;
  }
  if (!receipts) return decision;
  try {
    const { page, html } = run?.visit ?? (await revisit()) ?? {};
    await receipts.add(await receiptOf(message.messageId, message.body, words, page ?? html));
  } catch (error) {
    const failure = unsure(`The server has answered, but the receipt can't be stored (${error})`);
    return record(attempt, message, { ...failure, body: words }, revisit);
  }
  forgetAnswer(site, key);
  return decision;
}
