// Which values of a form may be shown, and which of them Fix has left out.
import { type Field, isSecret } from "../forms/fields.js";
import type { Entry } from "../util/forms-hook.js";
import { readMap, writeMap } from "../util/stored-map.js";

/** The names of the site's password fields. */
const PASSWORDS = "pocket-broker:passwords";
/** By the key of an entry, the indexes of the fields that were not put back. */
const LEFT = "pocket-broker:left";
const MOST_STORED = 100;

/** Frameworks keep their own state in these fields. */
const BOOKKEEPING = /^(__|initial-)|^(_method|utf8)$|_FORMS$|__prefix__|lock_version/;
const RECORD_ID = /\b(id|pk)\]?=|_id\]?=\d+$/;

/** A request does not say which of its fields had `type=password`. */
export function notePasswords(): void {
  for (const { name } of document.querySelectorAll<HTMLInputElement>("[type=password][name]"))
    writeMap(PASSWORDS, readMap(PASSWORDS).set(name, true), MOST_STORED);
}

export const textOf = (value: Field[1]): string => ((value as File).name ?? value).replace(/\s+/g, " ").trim();

/** Those that are neither empty nor secret. */
export function showable(fields: Iterable<Field>): Field[] {
  const passwords = readMap(PASSWORDS);
  return [...fields].filter(([name, value]) => textOf(value) && !isSecret(name) && !passwords.has(name));
}

export const textsOf = (fields: Iterable<Field>): [name: string, text: string][] =>
  showable(fields).map(([name, value]) => [name, textOf(value)]);

/** Whether a field is input, which must not be lost. The id of a record counts too, because another one means another form. */
export const isInput = ({ note }: Entry, [name, value]: Field): boolean =>
  textOf(value) !== "" &&
  !isSecret(name) &&
  !BOOKKEEPING.test(name) &&
  (!note?.served.includes(name) || RECORD_ID.test(`${name}=${value}`));

export const leftOf = ({ key, fields }: Entry): Field[] => {
  const indexes = readMap<number[]>(LEFT).get(key);
  return fields.filter((_, index) => indexes?.includes(index));
};

export function setLeft(entry: Entry, left: Field[]): void {
  const indexes = left.filter((field) => isInput(entry, field)).map((field) => entry.fields.indexOf(field));
  writeMap(LEFT, readMap(LEFT).set(entry.key, indexes), MOST_STORED);
}
