// Finds a stored form in the page, and puts its values back.
//
// A hidden field is filled in only if it holds markup, JSON, several words or text beyond ASCII, as from a rich text editor. On a page that lacks a change,
// numbered rows without an id, such as `items-1-text`, are left out.
import { controlsOf, isProse } from "../forms/controls.js";
import type { Field } from "../forms/fields.js";
import type { Entry } from "../util/forms-hook.js";
import { isInput, setLeft, textOf, textsOf } from "./values.js";

/** Of the forms with its fields, the one that has the most, the same action and the same hidden values. */
export function formFor({ row, fields }: Entry): HTMLFormElement | undefined {
  const texts = textsOf(fields);
  const scoreOf = (form: HTMLFormElement): number => {
    const found = texts.filter(([name, text]) => {
      const control = form.elements.namedItem(name) as HTMLInputElement | null;
      return control && (control.type !== "hidden" || control.value === text);
    });
    const action = form.getAttribute("hx-post") ?? form.getAttribute("action") ?? "";
    return found.length + Number(new URL(action, form.baseURI).href === row.body.url);
  };
  return [...document.forms].filter(scoreOf).sort((one, other) => scoreOf(other) - scoreOf(one))[0];
}

/** The input that the form does not hold now. */
export function missingIn(form: HTMLFormElement, entry: Entry): Field[] {
  const held = [...new FormData(form)];
  const buttons = controlsOf(form).filter(({ type }) => type === "submit");
  const missing: Field[] = [];
  for (const field of entry.fields) {
    const index = held.findIndex(([name, value]) => name === field[0] && textOf(value) === textOf(field[1]));
    // Two rows may have the same name and value.
    if (index >= 0) held.splice(index, 1);
    else if (isInput(entry, field) && !buttons.some(({ name }) => name === field[0])) missing.push(field);
  }
  return missing;
}

/** Whether the user can't see the field. A script's editor stands in for it, and may neither show nor keep what is put there. */
export const isUnseen = (form: HTMLFormElement, [name]: Field): boolean =>
  controlsOf(form).every(
    (control) => control.name !== name || (/hidden|textarea/.test(control.type) && !control.offsetHeight),
  );

/** What the user has just typed stays. A numbered row without an id is new, and sending it again would add it twice. */
export function isKeptOnStalePage(control: HTMLInputElement, { fields }: Entry): boolean {
  const { name, value, defaultValue = value, type } = control;
  const row = /.*\W\d+\W(?=.)/.exec(name)?.[0];
  const isNewRow = row && !fields.some(([other, id]) => id && /^\W?id\W?$/i.test(other.replace(row, "")));
  return isNewRow || (!/checkbox|radio/.test(type) && value !== defaultValue);
}

/** Returns the input that it could not put back. */
export function fill(form: HTMLFormElement, entry: Entry, mustKeep?: typeof isKeptOnStalePage): Field[] {
  const lacked = missingIn(form, entry);
  const unused = new Set(entry.fields);
  const controls = controlsOf(form).filter(({ type }) => !/submit|button|output/.test(type));
  for (const control of controls) {
    if (mustKeep?.(control, entry)) continue;
    const own = [...unused].filter(([name]) => name === control.name);
    const has = ({ value }: { value: string }): boolean => own.some((field) => field[1] === value);
    if (/checkbox|radio/.test(control.type)) control.checked = has(control);
    else if (control.type === "select-multiple")
      for (const option of control.querySelectorAll("option")) option.selected = has(option);
    else if (control.type === "file") {
      const transfer = new DataTransfer();
      for (const [, file] of own) if ((file as File).name) transfer.items.add(file as File);
      control.files = transfer.files;
    } else if (own[0]) {
      const value = own[0][1] as string;
      unused.delete(own[0]);
      // An old token, count or version would break the form.
      if (control.type === "hidden" && !(isInput(entry, own[0]) && isProse(value))) continue;
      control.value = value;
    }
    control.dispatchEvent(new Event("input", { bubbles: true }));
  }
  const visible = controls.filter((control) => control.offsetHeight);
  const first = visible.find((control) => lacked.some(([name]) => name === control.name)) ?? visible[0];
  first?.focus();
  // The panel is drawn next, and pushes the form down.
  requestAnimationFrame(() => first?.scrollIntoView({ block: "center" }));
  const left = missingIn(form, entry);
  setLeft(entry, [...left, ...lacked.filter((field) => isUnseen(form, field))]);
  return left;
}
