// The arguments of the verbs, read once at the call.
import { internalEnd } from "../hooks/automatic-end.js";
import { abortSignal, anyValue, describe, duration, finiteMilliseconds, flag, instant, isWellFormed, items, keyText, LONGEST_TEXT, longText, milliseconds, options, plain, quoted, text, whole } from "../../shared/check.js";
import { BrokerError, invalid } from "../../shared/errors.js";
import { MOST_DEPENDENCIES } from "../util/staged.js";
import { tagOf } from "../../shared/tag.js";
import { RESERVED_HEADER_PREFIX, RESERVED_HEADERS } from "../wasm/generated.js";
import type { Headers, RawBeginDialog, RawDependency, RawEnd, RawEnqueue, RawReceive, RawWhen } from "../wasm/raw.js";
import { conversationHandle } from "./refs.js";

/** What the error queue and a series write into headers themselves. */
const isReserved = (name: string): boolean => RESERVED_HEADERS.includes(name) || name.startsWith(RESERVED_HEADER_PREFIX);

function headers(value: unknown, argument: string): Headers {
  const given = plain(value, argument);
  const entries = Object.keys(given).map((name): [string, string] => {
    const at = `${argument}[${quoted(name)}]`;
    longText(name, at);
    if (isReserved(name)) throw invalid(at, "is a header that the broker writes itself: choose another name");
    return [name, keyText(given[name], at, longText)];
  });
  return Object.fromEntries(entries);
}

const sending = { signal: abortSignal, delay: finiteMilliseconds, deliverAt: instant, timeToLive: milliseconds };

export interface Sending { headers?: Headers | undefined; signal?: AbortSignal | undefined; when?: RawWhen | undefined }
const NOTHING: Sending = {};

/** undefined: now, and without a time to live. */
function when({ delay, deliverAt, timeToLive }: RawWhen): RawWhen | undefined {
  if (delay !== undefined && deliverAt !== undefined) throw invalid("deliverAt", "and `delay` exclude each other: give one");
  return (delay ?? deliverAt ?? timeToLive) === undefined ? undefined : { delay, deliverAt, timeToLive };
}

export function sendOptions(value: unknown): Sending {
  if (value === undefined) return NOTHING;
  const { headers: own, signal, ...time } = options(value, "options", { headers, ...sending });
  return { headers: own, signal, when: when(time) };
}

export function sendManyOptions(value: unknown): Sending {
  if (value === undefined) return NOTHING;
  const { signal, ...time } = options(value, "options", {
    ...sending, headers: (_: unknown, argument: string): undefined => { throw invalid(argument, "is not an option here: give each message its own headers"); },
  });
  return { signal, when: when(time) };
}

/** The option `after` of a message for the queue `own`. */
export function dependencies(value: unknown, own: string): RawDependency[] {
  const read = (given: unknown, argument: string): RawDependency => {
    if (typeof given === "string" || typeof given === "number") return { queue: own, key: keyText(given, argument) };
    if (tagOf(given) !== "Object") throw invalid(argument, `must be a key or { queue, key }, not ${describe(given)}`);
    const { queue, key } = options(given, argument, { queue: anyValue, key: anyValue });
    if (queue === undefined) throw invalid(argument, "must be a key or { queue, key }. For a key of the same queue, pass the key alone");
    return { queue: text(queue, `${argument}.queue`), key: keyText(key, `${argument}.key`) };
  };
  if (!Array.isArray(value)) return [read(value, "after")];
  return items(value, "after", MOST_DEPENDENCIES).map((given, index) => read(given, `after[${index}]`));
}

/** Only the types. The engine checks the values. */
function repeat(value: unknown, argument: string): RawEnqueue["repeat"] {
  const weekdays = (days: unknown, name: string): number[] => {
    if (!Array.isArray(days)) throw invalid(name, `must be an array of numbers from 1 for Monday to 7 for Sunday, not ${describe(days)}`);
    return items(days, name).map((day, index) => {
      if (typeof day !== "number") throw invalid(`${name}[${index}]`, `must be a number from 1 for Monday to 7 for Sunday, not ${describe(day)}`);
      return day;
    });
  };
  return options(value, argument, { at: text, weekdays, every: finiteMilliseconds });
}

export interface Enqueuing { raw: RawEnqueue; headers: Headers | undefined; signal: AbortSignal | undefined }

/** `many`: one id can't be for several messages. */
export function enqueueOptions(queue: string, value: unknown, many: boolean): Enqueuing {
  const { headers: own, signal, ...raw } = options(value, "options", {
    ...sending, headers, key: keyText, replace: flag,
    ordered: flag, priority: (priority: unknown, argument: string) => whole(priority, argument, 1, 10),
    dedupeId: (id: unknown, argument: string): string => {
      if (many) throw invalid(argument, "is for one message: give each its own with enqueue");
      return keyText(id, argument);
    },
    dedupeWindow: milliseconds, after: (after: unknown) => dependencies(after, queue),
    repeat: (rule: unknown, argument: string) => {
      if (many) throw invalid(argument, "is for one message: give each series its own key with enqueue");
      return repeat(rule, argument);
    },
  });
  when(raw);
  if (raw.replace && raw.key === undefined) throw invalid("replace", "needs `key`, which says what to replace");
  if (raw.ordered === false && raw.key !== undefined) throw invalid("key", "and `ordered: false` exclude each other: a key is there to keep an order");
  return { raw: raw as RawEnqueue, headers: own, signal };
}

export interface Outgoing { messageType: string; body: unknown; headers: Headers | undefined }

export function outgoing(value: unknown): Outgoing[] {
  if (!Array.isArray(value)) throw invalid("messages", `must be an array of { messageType, body, headers }, not ${describe(value)}`);
  return items(value, "messages").map((message, index) => usual(message) ?? one(message, `messages[${index}]`));
}

function one(message: unknown, name: string): Outgoing {
  if (message === undefined || message === null) throw invalid(name, `must be an object, not ${message}`);
  const { messageType = "DEFAULT", body, headers: own } = options(message, name, { messageType: text, body: anyValue, headers });
  return { messageType, body, headers: own };
}

/** A message like most are, read without names for what could be wrong with it; undefined for any other. */
function usual(message: unknown): Outgoing | undefined {
  if (typeof message !== "object" || message === null || Object.getPrototypeOf(message) !== Object.prototype) return undefined;
  const read: Outgoing = { messageType: "DEFAULT", body: undefined, headers: undefined };
  for (const key of Object.keys(message)) {
    const given = (message as Record<string, unknown>)[key];
    if (key === "body") read.body = given;
    else if (key === "messageType" && typeof given === "string" && given.length <= LONGEST_TEXT && isWellFormed(given)) read.messageType = given;
    else return undefined;
  }
  return read;
}

export function dialogOptions(value: unknown): RawBeginDialog {
  if (value === undefined) throw invalid("options", "must be an object with `from` and `to`, not undefined");
  const dialog = options(value, "options", {
    from: text, to: text, contract: text, toBroker: text, relatedConversation: conversationHandle, relatedGroup: text, lifetime: duration,
    reuse: text,
  });
  if (dialog.from === undefined) throw invalid("from", "is missing: the service that begins the dialog");
  if (dialog.to === undefined) throw invalid("to", "is missing: the service that the dialog is with");
  if (dialog.relatedConversation !== undefined && dialog.relatedGroup !== undefined) throw invalid("relatedGroup", "and `relatedConversation` exclude each other: give one");
  return dialog as RawBeginDialog;
}

const receiving = {
  top: (top: unknown, argument: string) => top === Infinity ? top : whole(top, argument, 1, 0xffff_ffff),
  timeout: milliseconds,
  signal: abortSignal,
};

export function groupOptions(value: unknown): { timeout?: number; signal?: AbortSignal } {
  return options(value, "options", { timeout: milliseconds, signal: abortSignal });
}

export interface Receiving { raw: RawReceive; signal: AbortSignal | undefined }

export function receiveOptions(value: unknown): Receiving {
  const { signal, top = 1, ...raw } = options(value, "options", { ...receiving, conversation: conversationHandle, group: text });
  // A missing handle must not consume the messages of another conversation.
  const unset = ["conversation", "group"].find((name) => Object.hasOwn(value ?? {}, name));
  if (unset !== undefined && (raw.conversation ?? raw.group) === undefined) throw invalid(unset, "has no value. Give it one, or leave it out to receive any message");
  if (raw.conversation !== undefined && raw.group !== undefined) throw invalid("group", "and `conversation` exclude each other: give one");
  return { raw: { ...raw, ...limitOf(top) } as RawReceive, signal };
}

/** For a conversation's own `receive`. */
export function receiveOwnOptions(value: unknown, conversation: string): Receiving {
  const { signal, top = Infinity, ...raw } = options(value, "options", receiving);
  return { raw: { ...raw, ...limitOf(top), conversation } as RawReceive, signal };
}

/** Without `top`, the engine takes all that is ready. */
const limitOf = (top: number): { top?: number } => (top === Infinity ? {} : { top });

/** undefined for null, which cancels. */
export function timerTimeout(value: unknown): number | undefined {
  if (value === null) return undefined;
  if (milliseconds(value, "timeout") === Infinity) throw invalid("timeout", "must be a finite number of milliseconds, or null to cancel the timer");
  return value as number;
}

export function timerOptions(value: unknown): { name?: string; body?: unknown } {
  return options(value, "options", { name: text, body: anyValue });
}

export function endOptions(value: unknown): RawEnd {
  return internalEnd(value) ?? options(value, "options", { error: endError, cleanup: flag, archive: flag }) as RawEnd;
}

function endError(value: unknown, argument: string): { code: number; description: string } {
  if (typeof value === "string" || value instanceof Error) throw invalid(argument, `must be { code, description }, with a whole number above 0 as \`code\`, not ${describe(value)}`);
  const { code, description } = plain(value, argument);
  options(value, argument, { code: anyValue, description: anyValue });
  if (code == null && description == null) throw endRefused(argument, 8424, "must have a `code` and a `description`");
  if (typeof code !== "number" || !Number.isInteger(code)) throw endRefused(`${argument}.code`, 8419, `must be a whole number above 0, not ${typeof code === "number" ? code : describe(code)}`);
  if (typeof description !== "string") throw endRefused(`${argument}.description`, 8422, `must be a text of 1 to 3 000 characters, not ${describe(description)}`);
  if (description.length > LONGEST_TEXT) throw endRefused(`${argument}.description`, 8422, "is longer than 3 000 characters");
  return { code, description: text(description, `${argument}.description`) };
}

function endRefused(argument: string, number: number, problem: string): BrokerError {
  return new BrokerError("InvalidEndError", `\`${argument}\` ${problem}.`, { number, details: { argument } });
}
