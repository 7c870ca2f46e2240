// What every argument goes through: strings that survive the wasm boundary, plain objects, options without misspelt keys.
import { invalid } from "./errors.js";
import { epochOf, INSTANT, isNearNow } from "./instant.js";
import { FLAG, MILLISECONDS, POSITIVE_MILLISECONDS, type Rule, TEXT, unknownOption } from "./rules.js";
import { tagOf } from "./tag.js";

const surrogate = /\p{Surrogate}/u;

/** Whether the string has no lone surrogate: those would become U+FFFD at the wasm boundary. */
export function isWellFormed(value: string): boolean {
  const native = (value as { isWellFormed?: () => boolean }).isWellFormed;
  return native === undefined ? !surrogate.test(value) : native.call(value);
}

/** What a value is, with its article: "a number", "null", "an instance of Map". */
export function describe(value: unknown): string {
  try {
    return kindOf(value);
  } catch {
    return "an object that can't be read";
  }
}

function kindOf(value: unknown): string {
  if (value === null || value === undefined) return String(value);
  if (Array.isArray(value)) return "an array";
  if (typeof value !== "object") return /^[aeiou]/.test(typeof value) ? `an ${typeof value}` : `a ${typeof value}`;
  if (isPlain(value)) return "an object";
  const tag = tagOf(value);
  return tag === "Object" ? `an instance of ${className(value)}` : /^([AEIO]|HTML|SVG)/.test(tag) ? `an ${tag}` : `a ${tag}`;
}

function className(value: object): string {
  const { constructor } = value as { constructor?: unknown };
  return typeof constructor === "function" && constructor.name !== "" ? constructor.name : "another class";
}

/** Whether the prototype is Object.prototype, of any realm, or null. */
export function isPlain(value: object): boolean {
  const prototype: object | null = Object.getPrototypeOf(value);
  return prototype === Object.prototype || prototype === null || (Object.getPrototypeOf(prototype) === null && Object.hasOwn(prototype, "isPrototypeOf"));
}

/** `owner.key`, or `owner["any key"]`. */
export function member(owner: string, key: string): string {
  if (key.length > LONGEST_TEXT) return `${owner}[${quoted(key)}]`;
  if (/^[A-Za-z_$][\w$]*$/.test(key)) return owner === "" ? key : `${owner}.${key}`;
  return `${owner}[${JSON.stringify(key)}]`;
}

/** No name, key or id comes near this length. The wasm side has the exact limits, but copying a huge string to it takes seconds. */
export const LONGEST_TEXT = 65_536;

/** A string in quotes, for an error. Of a huge one only the start. */
export function quoted(value: string): string {
  return JSON.stringify(value.length > LONGEST_TEXT ? `${value.slice(0, 32)}…` : value);
}

/** The value, if it passes the rule's test. Otherwise the error ends with what `show` says of the value. */
function meeting<T>([test, expected]: Rule, value: unknown, argument: string, show: (value: unknown) => string = describe): T {
  if (!test(value)) throw invalid(argument, `must be ${expected}, not ${show(value)}`);
  return value as T;
}

/** A name, key, handle or id. */
export function text(value: unknown, argument: string): string {
  if (typeof value === "string" && value.length > LONGEST_TEXT) throw invalid(argument, "is far too long: a key or an id has at most 1 024 characters, and a name 128");
  return longText(value, argument);
}

/** A text whose length the caller limits. */
export function longText(value: unknown, argument: string): string {
  const given = meeting<string>(TEXT, value, argument);
  if (!isWellFormed(given)) throw invalid(argument, "holds a lone surrogate, half of a character: it can't be stored as text");
  return given;
}

/** A key, a dedupe id or a header's value. A number stands for its decimal text. */
export function keyText(value: unknown, argument: string, read: typeof text = text): string {
  if (typeof value === "string") return read(value, argument);
  if (Number.isFinite(value)) return String(value);
  throw invalid(argument, `must be a string or a finite number, not ${typeof value === "number" ? value : describe(value)}`);
}

/** The longest delay that setTimeout takes, in milliseconds. A longer one fires at once. */
export const LONGEST_TIMER = 2 ** 31 - 1;

/** A duration whose range the caller checks. */
export function duration(value: unknown, argument: string): number {
  if (typeof value !== "number") throw invalid(argument, `must be a number of milliseconds, not ${describe(value)}`);
  return value;
}

const showDuration = (ms: unknown): string => (isNearNow(ms as number) ? `the instant ${ms}. Subtract Date.now()` : String(ms));

/** A duration of 0 or more, including Infinity. */
export function milliseconds(value: unknown, argument: string): number {
  return meeting(MILLISECONDS, duration(value, argument), argument, showDuration);
}

/** The same, without Infinity. */
export function finiteMilliseconds(value: unknown, argument: string): number {
  if (milliseconds(value, argument) === Infinity) throw invalid(argument, "must be a finite number of milliseconds, not Infinity");
  return value as number;
}

/** A duration above 0, including Infinity. */
export function positiveMilliseconds(value: unknown, argument: string): number {
  return meeting(POSITIVE_MILLISECONDS, duration(value, argument), argument, showDuration);
}

/** Any value. It is the one reader for which null is a value. */
export const anyValue = (value: unknown): unknown => value;

export function flag(value: unknown, argument: string): boolean {
  return meeting(FLAG, value, argument);
}

export function number(value: unknown, argument: string): number {
  if (typeof value !== "number") throw invalid(argument, `must be a number, not ${describe(value)}`);
  return value;
}

/** A whole number from `least` to `most`. */
export function whole(value: unknown, argument: string, least: number, most = Number.MAX_SAFE_INTEGER): number {
  if (!Number.isInteger(number(value, argument)) || (value as number) < least || (value as number) > most) {
    const showsMost = most < Number.MAX_SAFE_INTEGER || (value as number) > most;
    throw invalid(argument, `must be a whole number from ${least} ${showsMost ? `to ${most}` : "on"}, not ${String(value)}`);
  }
  return value as number;
}

export function oneOf<T extends string>(value: unknown, argument: string, words: readonly T[]): T {
  if (!words.includes(value as T)) {
    const given = typeof value === "string" ? quoted(value) : describe(value);
    const choices = words.map((word) => `"${word}"`).join(", ").replace(/, (?=[^,]*$)/, " or ");
    throw invalid(argument, `must be ${choices}, not ${given}`);
  }
  return value as T;
}

/** An instant as epoch milliseconds. */
export function instant(value: unknown, argument: string): number {
  const time = epochOf(value);
  if (!Number.isNaN(time)) return time;
  if (typeof value === "string") throw invalid(argument, `must be ${INSTANT}, such as "2027-01-31T09:00+01:00". ${JSON.stringify(value.slice(0, 50))} has no offset, or is no valid date`);
  throw invalid(argument, `must be ${INSTANT}, not ${typeof value === "number" ? value : tagOf(value) === "Date" ? "an Invalid Date" : describe(value)}`);
}

export function abortSignal(value: unknown, argument = "signal"): AbortSignal {
  try {
    // The getter accepts a real signal of any realm and nothing else. An imitation could throw later, in the middle of a commit.
    Reflect.get(AbortSignal.prototype, "aborted", value);
  } catch {
    throw invalid(argument, `must be an AbortSignal, not ${describe(value)}`);
  }
  return value as AbortSignal;
}

/** A sparse array can claim billions of items, and reading them would freeze the page. */
const MOST_ITEMS = 1_000_000;

/** A copy of the caller's array, with undefined for holes. It goes by index, because the array's own methods and iterator may do anything. */
export function items(list: readonly unknown[], argument: string, most = MOST_ITEMS): unknown[] {
  const length = Number(list.length);
  if (length > most) throw invalid(argument, `has ${length} items: pass at most ${most} in one call`);
  const copy: unknown[] = [];
  for (let index = 0; index < length; index++) copy.push(list[index]);
  return copy;
}

/** An object of the caller's that is read by its own keys. */
export function plain(value: unknown, argument: string): Record<string, unknown> {
  if (typeof value !== "object" || value === null || Array.isArray(value)) throw invalid(argument, `must be an object, not ${describe(value)}`);
  if (!isPlain(value)) {
    const kind = describe(value);
    if (kind !== "an instance of Object") throw invalid(argument, `must be a plain object, not ${kind}${kind === "a Promise" ? ": await it first" : ""}`);
    throw invalid(argument, "must be a plain object: this one has a prototype of its own, and only own keys are read. "
      + "A literal `__proto__:` sets the prototype instead of making a key; JSON.parse or [\"__proto__\"] makes a key");
  }
  return value as Record<string, unknown>;
}

/** What each option is read with. */
type Readers = Readonly<Record<string, (value: unknown, argument: string) => unknown>>;
/** What was read: the options that were given. */
export type Read<R extends Readers> = { -readonly [K in keyof R]?: Exclude<ReturnType<R[K]>, undefined> };

/** Reads options once. undefined and null count as absent. An unknown option is an error, so that a misspelt one is never silent. */
export function options<R extends Readers>(value: unknown, argument: string, readers: R): Read<R> {
  const read: Record<string, unknown> = {};
  if (value === undefined || value === null) return read as Read<R>;
  const given = plain(value, argument);
  for (const key of Object.keys(given)) {
    const name = argument === "options" ? member("", key) : member(argument, key);
    if (!Object.hasOwn(readers, key)) throw unknownOption(name, readers, { option: key });
    const one = given[key];
    if (one !== undefined && (one !== null || readers[key] === anyValue)) {
      const result = (readers as Readers)[key]?.(one, name);
      if (result !== undefined) read[key] = result;
    }
  }
  return read as Read<R>;
}
