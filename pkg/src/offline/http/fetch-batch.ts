// One request for a whole batch. Its items have ids, so repeating it is safe, and every doubt ends in a retry.
import { type AttemptContext, type AttemptResult, checked, hooksOf, type Past } from "../../broker/add-on.js";
import { RetryLater, type Transaction, UnrecoverableError } from "../../broker/index.js";
import type { HttpOptions } from "../types/http.js";
import { invalid } from "../../shared/errors.js";
import { isOffline } from "../../shared/retry-later.js";
import { tagOf } from "../../shared/tag.js";
import { type Arrived, drain, pauseOf, readRefusal, retryAfter } from "./answer.js";
import { fetchWithin, textOf, uploadOf } from "./call.js";
import { isWebPage, peek } from "./peek.js";
import { isQueued } from "./queued.js";
import { neverLeft } from "./send.js";
import { readUrl, replayOptions } from "./options.js";
import type { RequestSettings } from "./settings.js";
import type { Call } from "./target.js";
import { inTurn, type Upload } from "./uploads.js";
import { CHALLENGE, isChallenge, isKeyInUse, isTooLargeForNow, PATIENCE } from "./verdict.js";

/** The server refuses the size of the batch, or one of its items. */
const REFUSED = [400, 409, 413, 422];
const PAGE = "The answer is a web page, such as a sign-in page or a Wi-Fi login page.";
const QUEUED = "An offline fetch has queued a copy of the request. Leave the request out of its `match`.";

interface BatchRequest {
  readonly call: Call;
  readonly settings: RequestSettings;
  readonly upload: Upload;
  readonly context: AttemptContext;
}

/**
 * `fetch` for a handler that sends all its messages in one request. Unless the server accepts the request, it rejects with an error that tells the
 * broker what to do with the batch, so do not catch that error.
 *
 * | Answer | Result |
 * |---|---|
 * | 2xx | It resolves with the response, once the whole body has arrived |
 * | 400, 409, 413 or 422 | The batch is halved until the server accepts it. An item that is refused alone fails |
 * | A 413 with `Retry-After`, or a 409 from a busy server | The whole batch waits for up to an hour, and is then halved in the same way |
 * | No answer, 408, or a 5xx other than 503 | The batch is halved, in case its size or one item is the cause. A single item waits |
 * | 429 or 503 with `Retry-After` | The queue sends nothing to that server until then, from any tab, unless you call `retryNow` |
 * | Anything else, such as 401, 503, a redirect, a web page or a firewall's challenge, or the device is offline | The whole batch waits |
 *
 * Items that wait are retried with back-off until they arrive or you cancel them.
 *
 * `init` is that of `fetch`, with `timeout` as for `replay`. The request ends when `tx.signal` aborts.
 *
 * Errors: InvalidArgument.
 */
export async function fetchBatch(
  tx: Transaction,
  url: string | URL,
  init: RequestInit & Pick<HttpOptions, "timeout">,
): Promise<Response> {
  const context = checked(() => readContext(tx));
  const call = checked(() => readCall(url, init));
  const settings = replayOptions({ timeout: init?.timeout } as HttpOptions);
  context.openBatches += 1;
  try {
    const upload = await uploadOf(call, settings);
    const request = { call, settings, upload, context };
    const result = await inTurn(upload, tx.signal, () =>
      context.runBatch(upload.origin, (past) => send(request, past, tx.signal)),
    );
    if (result.kind === "fail") throw new UnrecoverableError(result.reason);
    if (result.kind === "retry") throw new RetryLater(result.after, result.reason, { cause: result.cause });
    return result.value as Response;
  } finally {
    context.openBatches -= 1;
  }
}

function readContext(tx: Transaction): Required<AttemptContext> {
  const context = hooksOf(tx).attempt;
  if (context?.runBatch === undefined) throw invalid("tx", "must be the transaction that the handler got");
  return context as Required<AttemptContext>;
}

function readCall(url: string | URL, init: RequestInit): Call {
  const input = readUrl(url, "url");
  if (["Array", "Object"].includes(tagOf(init?.body)))
    throw invalid("body", "is an array or an object, which `fetch` can't send: pass it through JSON.stringify");
  try {
    // Here a mistake throws. From `fetch`, it would look like an outage.
    return { input: new Request(input, init).url, init: { ...init } };
  } catch (error) {
    throw invalid("init", `is not valid for \`fetch\` (${textOf(error)})`);
  }
}

async function send(
  { call, settings, upload, context }: BatchRequest,
  { refusedSince }: Past,
  aborted: AbortSignal,
): Promise<AttemptResult<Response>> {
  const wasOffline = isOffline();
  const either = new AbortController();
  const signals = [aborted, call.init.signal];
  const follow = (): void => {
    for (const signal of signals) if (signal?.aborted) either.abort(signal.reason);
  };
  for (const signal of signals) signal?.addEventListener("abort", follow);
  follow();
  try {
    return await fetchWithin(call, settings, upload, either.signal, (arrived) => {
      const pause = pauseOf(arrived);
      if (pause !== undefined) context.pause?.(upload.origin, pause);
      const now = context.now();
      return judge(arrived, Math.min(refusedSince ?? now, now), now);
    });
  } catch (cause) {
    aborted.throwIfAborted();
    const effect = neverLeft(cause, wasOffline) ? "unsent" : "possible";
    return {
      kind: "retry",
      reason: textOf(cause),
      why: { kind: "unanswered" },
      cause,
      effect,
      health: "unknown",
      isOwn: !isOffline(),
      refusedSince,
    };
  } finally {
    for (const signal of signals) signal?.removeEventListener("abort", follow);
  }
}

async function judge(arrived: Arrived, refusedSince: number, now: number): Promise<AttemptResult<Response>> {
  const { response } = arrived;
  const { ok, status } = response;
  // A server may apply some items before it refuses one.
  const evidence = { effect: "possible", health: "unknown", why: { kind: "answered", status } } as const;
  if (response.redirected) {
    drain(arrived);
    const reason = `The server redirected the request to ${response.url}. If that is no sign-in page, send the request there.`;
    return { kind: "retry", reason, ...evidence };
  }
  if (isChallenge(response)) {
    drain(arrived);
    return { kind: "retry", reason: CHALLENGE, ...evidence, why: { kind: "portal", status } };
  }
  if (ok) {
    // A body that breaks off is the link's failure, and must not become the handler's.
    await peek(response, Infinity);
    if (isQueued(response)) return { kind: "retry", reason: QUEUED, ...evidence };
    if (await isWebPage(arrived.response))
      return { kind: "retry", reason: PAGE, ...evidence, why: { kind: "portal", status } };
    return { kind: "done", value: response, ...evidence };
  }
  const mayPass = isTooLargeForNow(response) || (await isKeyInUse(response));
  const { description: reason } = await readRefusal(arrived);
  const after = mayPass ? retryAfter(response.headers) : pauseOf(arrived);
  const wait = { kind: "retry", reason, after, isFirm: after !== undefined, ...evidence } as const;
  if (mayPass && now - refusedSince < PATIENCE) return { ...wait, refusedSince };
  if (REFUSED.includes(status))
    return { kind: "fail", reason, headers: {}, ...evidence, why: { kind: "refused", status } };
  return { ...wait, isOwn: status === 408 || (status >= 500 && status !== 503) };
}
