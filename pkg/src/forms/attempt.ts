// One attempt of a queued form: the visit before it, and the judgement and the receipt after it.
import { KEY_HEADER } from "../http/key.js";
import { isCrossOrigin } from "../http/target.js";
import { fetchSettingsOf } from "../http/to-stored-request.js";
import { type Decision, headerRedirectOf } from "../http/verdict.js";
import type { StoredRequest } from "../types/http.js";
import type { Message } from "../types/messages.js";
import { DECISION } from "../util/forms-hook.js";
import { within } from "../util/waiting.js";
import { decideForm, unsure } from "./answer.js";
import { forgetAnswer, lostAnswer, noteFailure } from "./lost-answers.js";
import { receiptOf, type ReceiptStore } from "./receipts.js";
import { PAGE_TIMEOUT, readReply } from "./reply.js";
import type { Site } from "./site.js";
import { isForLaravel, submissionOf } from "./submission.js";
import { renewTokens } from "./tokens.js";
import { load, unrecoverable, type Visit, visit } from "./visit.js";
import { newMessages, wordsIn } from "./words.js";

export interface Attempt {
  readonly site: Site;
  /** `replay` has none. */
  readonly receipts?: ReceiptStore | undefined;
  before?: Visit;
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
  const lost = await lostAnswer(attempt.key, wasJudged, signal);
  // A tab may have ended between the receipt and the removal of its form.
  if (await receipts?.has(message.messageId).catch(() => false)) return "done";
  const sent = await submissionOf(message.body, message.reason);
  if (lost) {
    const result = await record(attempt, message, lost, () => briefly(visit(site, sent, signal)));
    if (result.verdict === "fail") throw unrecoverable("unsure", String(result.description), lost.body);
    return "done";
  }
  attempt.before = await visit(site, sent, signal);
  const [url, body] = await renewTokens(headers, sent, attempt.before.html);
  // Otherwise Laravel redirects after a refusal as it does after a success.
  if (isForLaravel(sent)) headers.set("accept", "application/json, text/html");
  return new Request(url, { ...fetchSettingsOf(sent.request), method, headers, body });
}

export async function judge(
  attempt: Attempt,
  response: Response,
  message: Queued,
  signal: AbortSignal,
): Promise<Decision["verdict"] | undefined> {
  const { site, before } = attempt;
  const sent = await submissionOf(message.body, before && message.reason);
  const revisit = (): Promise<Visit | undefined> => briefly(visit(site, sent, signal));
  const reply = await readReply(response, before?.page);
  const decision = await decideForm(reply, { site, sent, before, revisit });
  // htmx would go to this page, which has the server's message.
  const place = decision?.verdict === "done" && attempt.receipts && headerRedirectOf(response);
  const next = place && !isCrossOrigin(place) && (await briefly(load(site, sent, place, signal)));
  const body = next ? wordsIn(newMessages(next.html, before?.page)) : reply.said;
  const result = decision && (await record(attempt, message, { body, ...decision }, revisit));
  // The page would stay on disk after its user has signed out.
  const isPrivate = reply.html && (site.user ?? site.signIn) !== undefined;
  Reflect.set(response, DECISION, { ...((result || reply.html) && { body }), ...result, isPrivate });
  return result?.verdict;
}

/** Stores what must outlast the attempt. A form is done only once its receipt is stored. */
async function record(
  { receipts, before, key }: Attempt,
  { messageId, body }: Queued,
  decision: Decision,
  revisit: () => Promise<Visit | undefined>,
): Promise<Decision> {
  if (decision.verdict !== "done") await noteFailure(key ?? messageId);
  if (decision.verdict !== "done" || !receipts) return decision;
  try {
    const { page, html } = before ?? (await revisit()) ?? {};
    await receipts.add(await receiptOf(messageId, body, decision.body ?? "", page ?? html));
  } catch (error) {
    return unsure(`The server has answered, but the receipt can't be stored (${error})`);
  }
  forgetAnswer(key ?? messageId);
  return decision;
}
