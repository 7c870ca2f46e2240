// What becomes of queued forms while the engine does not start. Every later form would otherwise wait behind them.
import { type Kept, replayWith } from "../../http/replay.js";
import { type StoredResponse, toStoredResponse } from "../../http/stored-answer.js";
import { askedBy } from "../../http/verdict.js";
import type { Message, Transaction } from "../../../broker/index.js";
import type { StoredRequest } from "../../../shared/types/request.js";
import { type AttemptContext, type AttemptResult, type Retry, withHooks } from "../../../broker/add-on.js";
import { isLasting } from "../../util/failures.js";
import { report } from "../../../shared/unheard.js";
import { failed } from "../conclude.js";
import type { Engine, Host } from "../host.js";
import { isFailed, isRelayed, type RequestRecord } from "../record.js";
import type { Settings } from "../settings.js";

type Changes = Partial<RequestRecord>;

const GIVEN_UP = "The engine has taken this form and can no longer start, so it may or may not have been saved.";

/** Milliseconds for which forms wait for the engine. Each new page begins its download again. */
const SLOW_START = 2_000;

export async function withFallback(host: Host, starting: Promise<Engine>): Promise<Engine> {
  const slow = setTimeout((): void => {
    host.attemptForm = attemptForm;
    void host.refresh();
  }, SLOW_START);
  try {
    const engine = await starting.finally(() => clearTimeout(slow));
    host.attemptForm = undefined;
    return engine;
  } catch (error) {
    // A worker leaves a lasting failure to the pages, whose engine may work.
    host.attemptForm = globalThis.document || !isLasting(error) ? attemptForm : undefined;
    // After VersionTooNew, the engine of the newer build sends the forms.
    if (!globalThis.document || !isLasting(error) || error.code === "VersionTooNew") throw error;
    report("The engine can't start", error.message, "Queued forms are sent only while a page is open.");
    // The next load repeats it.
    await failRelayed(host).catch(() => {});
    throw error;
  }
}

/** Makes an early attempt with the engine's own handler. Rejects only if the signal aborts. */
async function attemptForm(
  settings: Settings,
  record: RequestRecord,
  body: StoredRequest,
  signal: AbortSignal,
): Promise<Changes> {
  const { id: messageId, key, failure: headers = {}, reason, answer, refusedSince, serverFailures = 0 } = record;
  let result = undefined as AttemptResult<unknown> | undefined;
  const context: AttemptContext = {
    now: Date.now,
    hasTimedOut: () => false,
    replayed: new Map(),
    async run(_id, _destination, send) {
      const ended = await send({ mayBeApplied: record.mayBeApplied, refusedSince, serverFailures });
      result = ended;
      return ended;
    },
  };
  const handler = replayWith(
    () => settings,
    async () => ({ earlier: answer && { answer, discard(): void {} } }),
  ) as (messages: Message[], tx: Transaction) => Promise<unknown>;
  // `forms` uses no other member of the message or of the transaction. A record does not say when it was queued.
  const message = { messageId, key, body, headers, reason, messageEnqueueTime: new Date(0) } as Message;
  const tx = withHooks({ signal }, { attempt: context }) as Transaction;
  const error = await handler([message], tx).catch((why) => why);
  if (!result) throw error;

  const mayBeApplied = record.mayBeApplied || result.effect === "possible";
  const changes = { lease: undefined, answer: undefined, triedAt: Date.now(), mayBeApplied };
  if (result.kind === "retry") return { ...changes, ...postponed(result, serverFailures) };
  if (result.kind === "done") return { ...changes, isDone: true, answer: await answerOf(body, Object(result.value)) };
  return failed(record, { ...changes, answer: { error: result.reason, isBlocked: true } }, result);
}

function postponed({ reason, why, refusedSince, isServerFailure, isFirm, after }: Retry, failures: number): Changes {
  const isPause = after !== undefined && (isFirm || why?.kind === "failing");
  return {
    lastError: reason,
    reason: why,
    refusedSince,
    serverFailures: failures + (isServerFailure ? 1 : 0),
    retryAfter: isPause ? { value: String(after / 1_000), date: "", at: Date.now() } : undefined,
  };
}

/** The answer for the form's outcome. Its body has only what `replay` would have stored. */
async function answerOf({ url }: StoredRequest, { copy = new Response(), result }: Kept): Promise<StoredResponse> {
  const body = result?.body ?? "";
  const known = { wantsNoAnswer: false, isRepeated: false, refusedFor: 0 };
  return toStoredResponse(
    copy,
    new TextEncoder().encode(typeof body === "string" ? body : JSON.stringify(body)),
    await askedBy({ input: url, init: {} }, new Response(), false, known),
  );
}

const lockOf = ({ name }: Host): string => `pocket-broker-worker-engine:${name}`;

/** A worker has a policy of its own, so its engine may run although no page's does. */
export function announceWorkerEngine(host: Host, over: Promise<unknown>): void {
  navigator.locks?.request(lockOf(host), { mode: "shared" }, () => over).catch(() => {});
}

/**
 * Fails the forms that only an engine may send, so that their user can enter them again.
 * Their `answer` keeps an engine that starts later from sending them as well.
 */
async function failRelayed(host: Host): Promise<void> {
  if ((await navigator.locks?.query())?.held?.some(({ name }) => name === lockOf(host))) return;
  const stuck = (await host.store.list()).filter(
    (record) => !isFailed(record) && (record.phase === "offered" || isRelayed(record)),
  );
  if (stuck.length === 0) return;
  const changes = { lease: undefined, mayBeApplied: true, answer: { error: GIVEN_UP, isBlocked: true } };
  const failure = {
    kind: "fail",
    reason: GIVEN_UP,
    why: { kind: "unsure" },
    effect: "possible",
    health: "up",
  } as const;
  await host.store.edit("strict", stuck, ({ record }, { requests }) =>
    requests.put({ ...record, ...failed(record, changes, { ...failure, headers: {} }) }),
  );
}
