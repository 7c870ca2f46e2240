// Whether the page shows a record as it was before a form that was submitted from it. Saving that would revert the change.
//
// A form that came empty adds a record, and gets no warning. A form with an empty `required` text, number or date field counts as empty,
// even if it has defaults such as today's date.
import { controlsOf } from "../forms/controls.js";
import type { Entry } from "../util/forms-hook.js";
import { formFor, missingIn } from "./fill.js";
import { textOf } from "./values.js";

export interface Stale {
  entry: Entry;
  form: HTMLFormElement;
  isLacking: boolean;
  isFilled?: boolean;
}

/** A form is compared with an entry once, before the user goes on typing. */
const verdicts = new WeakMap<HTMLFormElement, Stale>();
/** The forms that the user has worked in. What is queued from them afterwards is their own content. */
const used = new WeakSet<EventTarget>();

function noteUse(this: HTMLFormElement): void {
  used.add(this);
}

/** `fromHere` is oldest first. */
export function staleOf(fromHere: Entry[]): Stale | undefined {
  for (const form of document.forms) for (const type of ["input", "submit"]) form.addEventListener(type, noteUse);
  for (const [form, entry] of new Map(fromHere.map((each) => [formFor(each), each]))) {
    if (!form) continue;
    let verdict = verdicts.get(form);
    if (verdict?.entry.row.messageId !== entry.row.messageId) {
      verdict = { entry, form, isLacking: !used.has(form) && !addsRecord(form, entry) && differs(form, entry) };
      verdicts.set(form, verdict);
    }
    if (verdict.isLacking) return verdict;
  }
  return undefined;
}

/** A form that came empty adds a record. Its choices may have defaults, and no stored record lacks a required value. */
function addsRecord(form: HTMLFormElement, { fields }: Entry): boolean {
  const controls = controlsOf(form).filter(({ type }) => !/hidden|submit|button|reset|file|password/.test(type));
  const texts = controls.filter(({ type }) => !/checkbox|radio|select|range|color/.test(type));
  const isBlank = ({ type, checked, value }: HTMLInputElement): boolean =>
    /checkbox|radio/.test(type) ? !checked : value.trim() === "";
  const wasTyped = ({ name }: HTMLInputElement): boolean => fields.some((field) => field[0] === name && field[1]);
  if (texts.some((control) => control.required && isBlank(control))) return true;
  return (texts.some(wasTyped) ? texts : controls).every(isBlank);
}

function differs(form: HTMLFormElement, entry: Entry): boolean {
  const wasCleared = ({ name, value, checked, type }: HTMLInputElement): boolean =>
    checked
      ? !entry.fields.some((field) => field[0] === name && field[1] === value)
      : type !== "hidden" && value !== "" && entry.fields.some((field) => field[0] === name && !textOf(field[1]));
  return missingIn(form, entry).length > 0 || controlsOf(form).some(wasCleared);
}
