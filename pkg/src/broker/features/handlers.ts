// What an application gives to `activate`, and what it throws there.
import type { AskUser, HandlerFailure, HandlerResult } from "../hooks/attempts.js";
import { AUTOMATIC_END, endsRequest } from "../hooks/automatic-end.js";
import type { Attempt } from "../client/attempt.js";
import { guarded } from "../client/message-array.js";
import type { Core } from "../client/core.js";
import type { Verdicts } from "../client/verdicts.js";
import { causesOf, textOfValue } from "../../shared/causes.js";
import { describe, isPlain } from "../../shared/check.js";
import { awaited, resultOf } from "../../shared/failed-response.js";
import { invalid, isBrokerError, safely } from "../../shared/errors.js";
import type { Plan, RawTask } from "../wasm/generated.js";
import type { RawFailure } from "../wasm/raw.js";
import { epochOf } from "../../shared/instant.js";
import { errorKind, waitOf } from "../../shared/retry-later.js";
import { report } from "../../shared/unheard.js";
import type { Results } from "./results.js";
import type { Handler } from "../types/activation.js";
import type { Transaction } from "../types/broker.js";
import type { Instant } from "../types/verbs.js";
import { SystemMessage, type Message } from "../types/messages.js";
import { HOOKS } from "../../shared/symbols.js";
import { replayOf } from "../hooks/hooks.js";

/**
 * Thrown by a handler: this attempt is the last, and `recoverability.finally` follows at once. By default the message is put on hold if it has a
 * key or belongs to a dialog, and else moves to the error queue. With "retry-forever" it is still retried, and holds up its key. Recognised by its name or that of a base class.
 */
export class UnrecoverableError extends Error {
  static {
    Object.defineProperty(this.prototype, "name", { value: "UnrecoverableError", configurable: true, writable: true });
  }
}

/**
 * Thrown by a handler: not now (the server is down, signed out, asked to come back later). Rolls back; the conversation waits and others go on; it is not
 * counted as a failure. It is tried at once when any page of the origin gets `online` or becomes visible. Recognised by its name or that of a base class.
 * After five different messages in a row without `after`, the whole backlog waits, and one message at a time probes.
 */
export class RetryLater extends Error {
  /** Milliseconds, or an instant. Default: up to one second, doubling up to a minute each time in a row. */
  readonly after: number | Date | undefined;

  /** With a reason, and the default wait. */
  constructor(message: string, options?: ErrorOptions);
  /** With a wait in milliseconds, or until an instant. */
  constructor(after?: Instant, message?: string, options?: ErrorOptions);
  constructor(after?: Instant, message?: string | ErrorOptions, options?: ErrorOptions) {
    let wait = readWait(after);
    // The first overload: the reason comes first.
    if (typeof wait === "string" && typeof message !== "string") [wait, message, options] = [undefined, wait, message ?? options];
    super(message as string | undefined ?? "The message was put off.", options);
    this.after = wait as number | Date | undefined;
  }

  static {
    Object.defineProperty(this.prototype, "name", { value: "RetryLater", configurable: true, writable: true });
  }
}

/** Text that was meant as a wait, not as a reason: "120", "5s", or a time without an offset. */
const WAIT_AS_TEXT = /^\d[\d.:T -]*(ms|[smhd]|(sec|second|min|minute|hour|day)s?)?$/i;

/** Returns an instant as a Date, and any other value as it is. An unusable wait is logged, because throwing would turn it into a failure. */
function readWait(after: unknown): unknown {
  if (after === undefined || after === null || (typeof after === "number" && !Number.isNaN(after))) return after;
  const time = safely(() => epochOf(after)) ?? NaN;
  if (!Number.isNaN(time)) return new Date(time);
  if (typeof after !== "string" || WAIT_AS_TEXT.test(after)) {
    const given = typeof after === "string" ? JSON.stringify(after) : typeof after === "number" ? "NaN" : describe(after);
    report("RetryLater uses its default wait", invalid("after", `must be a number of milliseconds or an instant, not ${given}`), "Correct its first argument.");
  }
  return after;
}

/** Handles a batch within a transaction. */
export interface Work {
  /** The handler is `replay` itself, which takes one message at a time. */
  readonly isReplay: boolean;
  /** Only `replay` has it. */
  readonly askUser?: AskUser | undefined;
  /** That of a saga, whose `run` gets a `task`. */
  readonly plan?: Plan;
  /** The `timeout` that a saga's step was given. */
  readonly timeoutOf?: (task: RawTask) => number | undefined;
  run(messages: Message[], tx: Transaction, context: Attempt, results: Results | undefined, task: RawTask | null): Promise<HandlerResult>;
}

export function workOf(handler: unknown): Work {
  const handle = functionOf(handler);
  const replay = replayOf(handler);
  const run: Work["run"] = async (messages, tx, context, results) => {
    if (replay === undefined) {
      await handle(messages, tx, results, context.verdicts);
      if (context.openBatches > 0) throw new UnrecoverableError("The handler returned before `fetchBatch` had its answer. Await that call.");
      return { kind: "done" };
    }
    const keep = results?.expect(messages);
    const [message] = messages as [Message];
    const result = await replay.send(message, tx, context);
    keep?.(results?.replayed.values().next().value);
    return result;
  };
  return { isReplay: replay !== undefined, askUser: replay?.askUser, run };
}

/** Calls a function of the application's, and gives `keep` what it resolves with. */
async function call<M>(handle: (given: M, tx: Transaction) => unknown, given: M, tx: Transaction, keep: ((value: unknown) => void) | undefined): Promise<void> {
  const value = resultOf(await awaited(await handle(given, tx)));
  refuseUncalled(value);
  if (!tx.signal.aborted) keep?.(value);
}

/** `() => replay()` would remove requests without sending them. */
function refuseUncalled(result: unknown): void {
  if (typeof result === "function" && safely(() => Object.hasOwn(result, HOOKS))) {
    throw new UnrecoverableError("The handler returned `replay()` without calling it, so nothing was sent. Pass `replay()` itself as the handler, not `() => replay()`.");
  }
}

type Handle = (messages: Message[], tx: Transaction, results: Results | undefined, verdicts: Verdicts) => Promise<void>;

const TAKES_ARRAY = "A handler that is one function gets an array: write `([message]) => …`.";

/** Fails if the function has taken the array for a message, even if it has caught the error. */
async function callWithArray(handle: (messages: Message[], tx: Transaction) => unknown, messages: Message[], tx: Transaction, results: Results | undefined): Promise<void> {
  let mistake: Error | undefined;
  await call(handle, guarded(messages, TAKES_ARRAY, (error) => { mistake = error; }), tx, results?.expect(messages));
  if (mistake !== undefined) throw mistake;
}

/** One function, whatever the application gave. */
function functionOf(handler: unknown): Handle {
  if (typeof handler === "function") return (messages, tx, results, verdicts) => together(handler as () => unknown, messages, tx, results, verdicts);
  if (typeof handler !== "object" || handler === null || !isPlain(handler)) {
    throw invalid("handler", `must be a function, or an object with one for each message type, not ${describe(handler)}`);
  }
  const own = new Map(Object.entries(handler));
  for (const [messageType, handle] of own) {
    if (typeof handle !== "function") throw invalid(`handler[${JSON.stringify(messageType)}]`, `must be a function, not ${describe(handle)}`);
  }
  return (messages, tx, results, verdicts) => each(own as Map<string, Exclude<Handler, Function>[string]>, messages, tx, results, verdicts);
}

async function together(handle: (messages: Message[], tx: Transaction) => unknown, messages: Message[], tx: Transaction, results: Results | undefined, verdicts: Verdicts): Promise<void> {
  const ends = messages.filter(endsRequest);
  const others = messages.filter((message) => !endsRequest(message));
  if (others.length > 0) await callWithArray(handle, others, tx, results);
  for (const end of ends) {
    if (verdicts.unfinished.has(end.messageId)) verdicts.skipped.push(end.messageId);
    else await tx.endConversation(end, AUTOMATIC_END);
  }
}

async function each(own: ReadonlyMap<string, (message: Message, tx: Transaction) => unknown>, messages: Message[], tx: Transaction, results: Results | undefined, verdicts: Verdicts): Promise<void> {
  const ending = new Set<string>();
  for (const message of messages) {
    if (verdicts.unfinished.has(message.messageId)) {
      verdicts.skipped.push(message.messageId);
      continue;
    }
    const { messageTypeName: type, conversationHandle: handle } = message;
    const handleOne = own.get(type);
    if (handleOne !== undefined) {
      const isLast = endsRequest(message);
      await call(handleOne, message, tx, results?.expect([message]));
      if (isLast && !verdicts.unfinished.has(message.messageId)) ending.add(handle);
    } else if (type === SystemMessage.EndDialog || type === SystemMessage.Error) ending.add(handle);
    else if (!(type === SystemMessage.DialogTimer && ending.has(handle))) {
      const fix = type === SystemMessage.DialogTimer ? "Its conversation waits until `activate` has one under `[SystemMessage.DialogTimer]`." : "Give one to activate, or a function for all.";
      throw new UnrecoverableError(`There is no handler for the message type ${JSON.stringify(type)}. ${fix}`);
    }
  }
  // Last, because the functions for the batch's other messages may still use the conversation.
  for (const handle of ending) await tx.endConversation(handle, AUTOMATIC_END);
}

/** What an exception of a handler means. */
export function resultOfThrown(core: Core, error: unknown): HandlerFailure {
  const kind = errorKind(error);
  return { kind, error, after: kind === "later" ? safely(() => waitOf(parts(error).after, core.raw.now())) : undefined };
}

/** What was thrown, for the rules. */
export function failureOf({ kind, error: reason, after: wait }: HandlerFailure, message: Pick<Message, "messageId">, queue: string, endpoint: string): RawFailure {
  const { name, message: text, stack } = parts(reason);
  // The handler may have changed the message and the error.
  const messageId = typeof message.messageId === "string" ? message.messageId : "";
  return {
    kind, name, message: text, messageId, queue, stack, endpoint,
    ...(wait !== undefined && { after: wait }),
    ...(isBrokerError(reason) && typeof reason.code === "string" && { code: reason.code }),
  };
}

/** What was thrown, for whoever hears of it: its name, its text, and its code if it is a broker's error. */
export function thrown(reason: unknown): [name: string, message: string, code: string | undefined] {
  const { name, message } = parts(reason);
  return [name, message, isBrokerError(reason) ? reason.code : undefined];
}

/** Longer texts of errors are cut. */
const LONGEST_TEXT = 16_384;

const cut = (text: string): string => text.slice(0, LONGEST_TEXT);

/** Reads an error that may be anything, a hostile one too. */
function parts(reason: unknown): { name: string; message: string; stack: string; after: unknown } {
  try {
    if (typeof reason !== "object" || reason === null) return { name: typeof reason, message: cut(String(reason)), stack: "", after: undefined };
    const { name, message, stack, after } = reason as { name?: unknown; message?: unknown; stack?: unknown; after?: unknown };
    const text = typeof message === "string" ? message : textOfValue(reason);
    return { name: typeof name === "string" ? name : "Error", message: cut(text + causesOf(reason, text)), stack: typeof stack === "string" ? cut(stack) : "", after };
  } catch {
    return { name: "Error", message: "The handler threw something that can't be read.", stack: "", after: undefined };
  }
}
