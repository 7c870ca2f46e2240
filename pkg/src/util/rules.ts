// Argument checks for the entries that load without the engine. Those of check.ts say more, but would add 1 KiB.
import { invalid } from "./errors.js";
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
  (value) => typeof value === "number" && value >= 0,
  "a number of milliseconds from 0 on",
];
export const FUNCTION: Rule = [(value) => typeof value === "function", "a function"];

/** Returns the converted value. */
export function check(given: unknown, argument: string, [test, expected, convert]: Rule): unknown {
  const value = convert ? convert(given) : given;
  if (!test(value)) throw invalid(argument, `must be ${expected}`);
  return value;
}

/** Returns the converted options. undefined and null count as absent. */
export function checkOptions(options: unknown, rules: Record<string, Rule>): Record<string, unknown> {
  const copy: Record<string, unknown> = {};
  const given = check(options ?? {}, "options", [isObject, "a plain object"]) as Record<string, unknown>;
  // The getters of a class are not among its instance's keys.
  for (const name of new Set([...Object.keys(given), ...Object.keys(rules)])) {
    if (!Object.hasOwn(rules, name))
      throw invalid(name, `is not an option here. Options: ${Object.keys(rules).join(", ")}`);
    const value = given[name];
    if (value != null) copy[name] = check(value, name, rules[name] as Rule);
  }
  return copy;
}
