// An outbox without services: the handler that sends stored requests.
import { attemptHookOf, ONE_AT_A_TIME, type AttemptHook, type AttemptResult } from "../util/attempt-hook.js";
import { describe } from "../util/check.js";
import { errorKind } from "../util/retry-later.js";
import { report } from "../util/unheard.js";
import { attempt, standaloneHook, unprepared, type Outcome } from "./attempt.js";
import { limited, type Call } from "./call.js";
import { KEY_HEADER, newKey, setKey } from "./key.js";
import { replayOptions, type ReplaySettings } from "./options.js";
import { fromStoredRequest } from "./stored-request.js";
import { fetchSettingsOf } from "./to-stored-request.js";
import { RetryLater, SystemMessage, UnrecoverableError } from "../index.js";
import type { Handler } from "../types/activation.js";
import type { Transaction } from "../types/broker.js";
import type { ReplayOptions, StoredRequest } from "../types/http.js";
import type { Message } from "../types/messages.js";

/** What came of a message in a batch. If the batch is rolled back and handed over again one by one, the request is not sent again. */
interface Sent {
  readonly outcome: Outcome<never>;
  readonly result: AttemptResult | undefined;
  /** For `onResponse`, whose work on the transaction was rolled back with the batch. */
  readonly response: Response | undefined;
}

/**
 * A handler for `activate` and `drain` that sends stored requests. Each gets the message's id as `Idempotency-Key`, the same at each attempt, unless it has one.
 * A request is removed when the answer shows that the server applied it, retried while that can help, and otherwise moved to the error queue; docs/replay.md has the table.
 * Each request commits by itself, whatever `top` is. A conversation that the far side has ended is ended here, too.
 *
 * Errors: InvalidArgument.
 */
export function replay(options?: ReplayOptions): Handler<StoredRequest> {
  const settings = replayOptions(options);
  const standalone = standaloneHook();
  const handler = async (messages: Message<StoredRequest>[], tx: Transaction): Promise<void> => {
    if (typeof tx !== "object" || tx === null) throw new TypeError("The handler from `replay` needs the transaction as its second argument: call it with `(messages, tx)`.");
    const hook = attemptHookOf(tx) ?? standalone;
    hook.classify?.(destinationOf);
    for (const message of messages) {
      const { messageTypeName: type } = message;
      if (type === SystemMessage.EndDialog || type === SystemMessage.Error) {
        await tx.endConversation(message);
        continue;
      }
      const outcome = await (hook.memo === undefined ? send(settings, message, tx, hook) : sendInBatch(settings, message, tx, hook, hook.memo));
      if (outcome.kind === "retry") {
        const { after, reason, cause, isCallbackError } = outcome;
        // RetryLater fires no event, so a mistake in a callback would be retried in silence.
        if (isCallbackError && errorKind(cause) !== "later") report("A callback of replay threw, and the request will be retried", cause, "If that is intended, throw RetryLater.");
        throw new RetryLater(after, reason, cause === undefined ? undefined : { cause });
      }
      if (outcome.kind === "fail") throw new UnrecoverableError(outcome.description);
    }
  };
  return Object.defineProperty(handler, ONE_AT_A_TIME, { value: true });
}

function destinationOf({ body }: Message): string {
  try {
    return new URL((body as StoredRequest).url).origin;
  } catch {
    // It goes nowhere, so no outage holds it up.
    return "none";
  }
}

/** A handler of the application's around `replay` can get several messages in one transaction. */
async function sendInBatch(settings: ReplaySettings, message: Message<StoredRequest>, tx: Transaction, hook: AttemptHook, memo: Map<string, unknown>): Promise<Outcome<never>> {
  const { messageId } = message;
  const sent = memo.get(messageId) as Sent | undefined;
  if (sent !== undefined) {
    if (sent.outcome.kind !== "done") memo.delete(messageId);
    else if (sent.response !== undefined) await settings.onResponse?.(sent.response.clone(), message, tx);
    // The destination's health was counted when the answer came.
    if (sent.result !== undefined) hook.finish(messageId, { ...sent.result, health: "unknown" });
    return sent.outcome;
  }
  let result: AttemptResult | undefined;
  let response: Response | undefined;
  const { onResponse } = settings;
  const outcome = await send({
    ...settings,
    onResponse: onResponse && ((given, ...rest) => {
      response = given.clone();
      return onResponse(given, ...rest);
    }),
  }, message, tx, {
    now: () => hook.now(),
    past: (id) => hook.past(id),
    hold: (destination) => hook.hold(destination),
    finish(id, given) {
      result = given;
      hook.finish(id, given);
    },
  });
  memo.set(messageId, { outcome, result, response } satisfies Sent);
  return outcome;
}

async function send(settings: ReplaySettings, message: Message<StoredRequest>, tx: Transaction, hook: AttemptHook): Promise<Outcome<never>> {
  const { messageId } = message;
  const { onResponse } = settings;
  const destination = destinationOf(message);
  let call: Call;
  try {
    call = await limited(settings.timeout, tx.signal, "Making the request", () => callFor(settings, message, tx));
  } catch (error) {
    if (errorKind(error) === "unrecoverable") throw error;
    tx.signal.throwIfAborted();
    return unprepared(hook, messageId, destination, error);
  }
  return await attempt<never>({
    messageId, call, destination,
    wasAttempted: message.headers["HttpAttempted"] === "true" && message.headers["HttpRetryKey"] === undefined,
    onResponse: onResponse && ((response) => onResponse(response, message, tx)),
    // Servers answer a known key with the response that they saved for it.
    retryKey: (mayBeApplied) => (mayBeApplied ? undefined : newKey()),
  }, settings, hook, tx.signal) as Outcome<never>;
}

async function callFor(settings: ReplaySettings, message: Message<StoredRequest>, tx: Transaction): Promise<Call> {
  const { url, init } = fromStoredRequest(message.body);
  const { headers } = init;
  const given = await settings.headers();
  for (const [name, value] of given) headers.set(name, value);
  const own = headers.get(KEY_HEADER);
  const retryKey = message.headers["HttpRetryKey"];
  if (own === null) setKey(headers, retryKey ?? message.messageId, settings);
  else if (retryKey !== undefined) setKey(headers, own.startsWith("\"") && settings.idempotencyKey === undefined ? `"${retryKey}"` : retryKey, settings);
  if (settings.request === undefined) return { input: url, init };

  const request = new Request(url, init);
  // Firefox has no `body` on a request, so `new Request(url, request)` would lose it.
  if (init.body !== undefined && (request as Partial<Request>).body === undefined) Object.defineProperty(request, "body", { value: init.body });
  const other: unknown = await settings.request(request, message, tx) ?? request;
  if (other === request) return { input: url, init: { ...init, headers: new Headers(request.headers) } };
  if (Object.prototype.toString.call(other) !== "[object Request]") throw new TypeError(`\`request\` must return a Request or nothing, not ${describe(other)}.`);
  return callInstead(other as Request, [...given, ...[...headers].filter(([name]) => name === KEY_HEADER)]);
}

/** Reads the body first: it may be a stream, which browsers can't upload to every server, and whose size the time limit needs. */
async function callInstead(request: Request, defaults: [string, string][]): Promise<Call> {
  const headers = new Headers(request.headers);
  for (const [name, value] of defaults) if (!headers.has(name)) headers.set(name, value);
  const body = await request.arrayBuffer();
  const { url, method, mode } = request;
  return { input: url, init: { method, headers, ...fetchSettingsOf(request), ...(mode !== "cors" && mode !== "navigate" && { mode }), ...(body.byteLength > 0 && { body }) } };
}
