// The rules for arguments, each with its test and its words. The entries `fetch`, `forms` and `site` apply them with `check`.
// check.ts applies them too, and says in its errors what was given.
import { type BrokerError, invalid } from "./errors.js";
import { isNearNow } from "./instant.js";
import { tagOf } from "./tag.js";

/** A test of a value, what it expects in words, and a conversion to apply first. */
export type Rule = readonly [
  test: (value: unknown) => boolean,
  expected: string,
  convert?: (value: unknown) => unknown,
];

export const isText = (value: unknown): boolean => typeof value === "string";
export const isObject = (value: unknown): boolean => tagOf(value) === "Object";
export const asText = (value: unknown): unknown => (Number.isFinite(value) ? String(value) : value);
export const urlText = (value: unknown): unknown => (tagOf(value) === "URL" ? String(value) : value);

export const TEXT: Rule = [isText, "a string"];
export const NAME: Rule = [
  (value) => isText(value) && /^.{1,128}$/su.test(value as string),
  "a string of 1 to 128 characters",
];
export const KEY: Rule = [
  (value) => isText(value) && /^.{0,1024}$/su.test(value as string),
  "a finite number or a string of 0 to 1024 characters",
  asText,
];
export const MILLISECONDS: Rule = [
  (value) => typeof value === "number" && value >= 0 && !isNearNow(value),
  "a duration in milliseconds from 0 on",
];
export const POSITIVE_MILLISECONDS: Rule = [
  (value) => typeof value === "number" && value > 0 && !isNearNow(value),
  "a duration in milliseconds above 0",
];
export const FLAG: Rule = [(value) => typeof value === "boolean", "true or false"];
export const FUNCTION: Rule = [(value) => typeof value === "function", "a function"];

/** Returns the converted value. */
export function check(given: unknown, argument: string, [test, expected, convert]: Rule): unknown {
  const value = convert ? convert(given) : given;
  if (!test(value)) throw invalid(argument, `must be ${expected}`);
  return value;
}

/** The error for an option that is not among the keys of `known`. */
export const unknownOption = (argument: string, known: object, details?: Record<string, unknown>): BrokerError =>
  invalid(argument, `is not an option here. Options: ${Object.keys(known).join(", ")}`, details);

/** Returns the converted options. undefined and null count as absent. */
export function checkOptions(options: unknown, rules: Record<string, Rule>): Record<string, unknown> {
  const copy: Record<string, unknown> = {};
  const given = check(options ?? {}, "options", [isObject, "a plain object"]) as Record<string, unknown>;
  // The getters of a class are not among its instance's keys.
  for (const name of new Set([...Object.keys(given), ...Object.keys(rules)])) {
    if (!Object.hasOwn(rules, name)) throw unknownOption(name, rules);
    const value = given[name];
    if (value != null) copy[name] = check(value, name, rules[name] as Rule);
  }
  return copy;
}
