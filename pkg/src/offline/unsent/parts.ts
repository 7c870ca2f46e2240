// Elements are kept from one drawing to the next, so the focus stays, and a screen reader hears only what has changed.
import type { Field } from "../forms/fields.js";
import { showable } from "./values.js";

export const add = <Tag extends keyof HTMLElementTagNameMap>(
  parent: ParentNode,
  tag: Tag,
): HTMLElementTagNameMap[Tag] => parent.appendChild(document.createElement(tag));

/** The child with that part name, which is added if it is missing. An empty `text` hides it. */
export function part(parent: ParentNode, tag: keyof HTMLElementTagNameMap, name: string, text?: string): HTMLElement {
  const child = parent.querySelector<HTMLElement>(`[part=${name}]`) ?? add(parent, tag);
  child.setAttribute("part", name);
  child.hidden = text === "";
  if (text !== undefined && text !== child.textContent) child.textContent = text;
  return child;
}

/** So many characters of a quote show until the user opens it. */
const SHOWN = 500;

export function drawQuote(parent: HTMLElement, words: string, caption: string): void {
  const end = words.length > SHOWN ? SHOWN - (/\S{0,30}$/u.exec(words.slice(0, SHOWN))?.[0].length ?? 0) : SHOWN;
  part(parent, "p", "reason", words.slice(0, end));
  const details = part(parent, "details", "quote");
  details.hidden = words.length <= SHOWN;
  part(details, "summary", "open", details.hidden ? "" : caption);
  part(details, "p", "rest", words.slice(end));
}

export function drawValues(parent: HTMLElement, caption: string, fields: Field[]): void {
  const shown = showable(fields);
  part(parent, "p", "left", shown.length > 0 ? caption : "");
  const list = part(parent, "dl", "values");
  list.hidden = shown.length === 0;
  // New elements would drop the user's selection.
  if (list.textContent === shown.map(([name, value]) => name + ((value as File).name ?? value)).join("")) return;
  list.replaceChildren();
  for (const [name, value] of shown) {
    add(list, "dt").append(name);
    const cell = add(list, "dd");
    if (typeof value === "string") cell.append(value);
    else Object.assign(add(cell, "a"), { text: value.name, download: value.name, href: URL.createObjectURL(value) });
  }
}
