// Checks the arguments of `stage` and `outbox.enqueue`, and makes the record.
// The checks of `client/outgoing.ts` would not fit this entry's size. The relay applies them too, so these only report mistakes early.
import { tagOf } from "../util/check.js";
import { invalid } from "../util/errors.js";
import { type StagedValue, stagedValue } from "../util/staged.js";

/** A test of a value, and what it expects, in words. */
export type Rule = readonly [test: (value: unknown) => boolean, expected: string];

const isA = (tag: string, value: unknown): boolean => tagOf(value as object) === tag;
const isText = (value: unknown): boolean => typeof value === "string";
const isObject = (value: unknown): boolean => isA("Object", value);
const isShort = (value: unknown): boolean => isText(value) && [...(value as string)].length <= 1024;
const isDuration = (value: unknown): boolean => typeof value === "number" && value >= 0;

const FLAG: Rule = [(value) => typeof value === "boolean", "true or false"];
const DURATION: Rule = [(value) => isDuration(value) && value !== Infinity, "a finite number of milliseconds from 0 on"];
const ENQUEUE: Record<string, Rule> = {
  key: [(value) => isShort(value) || Number.isFinite(value), "a string of at most 1 024 characters or a finite number"],
  replace: FLAG,
  ordered: FLAG,
  delay: DURATION,
  deliverAt: [(value) => Number.isFinite(isA("Date", value) ? Number(value) : value), "a Date or epoch milliseconds"],
  timeToLive: [isDuration, "a number of milliseconds from 0 on"],
  dedupeId: [isShort, "a string of at most 1 024 characters"],
  dedupeWindow: DURATION,
  priority: [(value) => Number.isInteger(value) && (value as number) >= 1 && (value as number) <= 10, "a whole number from 1 to 10"],
  headers: [(value) => isObject(value) && Object.values(value as object).every(isText), "an object whose values are strings"],
  signal: [(value) => isA("AbortSignal", value), "an AbortSignal"],
};

export function check(value: unknown, argument: string, [test, expected]: Rule): void {
  if (!test(value)) throw invalid(argument, `must be ${expected}`);
}

/** Returns a copy of the options. One that is undefined counts as absent. */
export function checkOptions(options: unknown, rules: Record<string, Rule>): Record<string, unknown> {
  if (options !== undefined) check(options, "options", [isObject, "an object"]);
  const copy: Record<string, unknown> = { ...options as object };
  for (const [name, value] of Object.entries(copy)) {
    if (!Object.hasOwn(rules, name)) throw invalid(name, `is not an option here. Options: ${Object.keys(rules).join(", ")}`);
    if (value !== undefined) check(value, name, rules[name] as Rule);
  }
  return copy;
}

export function recordOf(queue: unknown, body: unknown, given: unknown): StagedValue {
  check(queue, "queue", [isText, "a string"]);
  const { signal, ...options } = checkOptions(given, ENQUEUE);
  (signal as AbortSignal | undefined)?.throwIfAborted();
  if (options["key"] === undefined ? options["replace"] : options["ordered"] === false) {
    throw options["key"] === undefined ? invalid("replace", "needs `key`") : invalid("key", "and `ordered: false` exclude each other");
  }
  if (options["delay"] !== undefined && options["deliverAt"] !== undefined) throw invalid("deliverAt", "and `delay` exclude each other");
  return stagedValue(queue as string, body, given && options);
}
