// Fix: opens a refused form's page, fills it in, and discards the refused form once the corrected one is stored or saved.
import type { Row } from "../fetch/host.js";
import { type Field, pageOf } from "../forms/fields.js";
import type { OfflineFetch } from "../types/fetch.js";
import { safely } from "../util/errors.js";
import { FORMS, type FormsHook, SAVED_FORMS } from "../util/forms-hook.js";
import { textsOf } from "./describe.js";

/** It passes from one page of the tab to the next. */
interface Correction {
  id: string;
  /** The fields at the last submit. */
  sent?: string[];
  /** When that submit began a navigation. */
  at?: number;
  isDone?: boolean;
}

const KEY = "pocket-broker:fix";
/** A page that began to load within so many milliseconds of a submit is its answer. */
const AT_ONCE = 1_000;

let correction: Correction | undefined = safely(() => JSON.parse(sessionStorage[KEY]));
let hasBegun = false;

function update(next?: Correction): void {
  correction = next;
  sessionStorage[KEY] = JSON.stringify(next);
}

export function openForm({ messageId: id, body }: Row): void {
  update({ id });
  location.assign(pageOf(body));
}

/** Call it at each change of `rows`, which has the fields of each. */
export async function followFix(offline: OfflineFetch, rows: [Row, Field[]][]): Promise<void> {
  const [row, fields = []] = rows.find(([{ messageId }]) => messageId === correction?.id) ?? [];
  if (!row || !correction) return;
  const { id, sent, at = 0 } = correction;
  const finish = (): void => {
    update({ id, isDone: true });
    // If this fails, the next change or page repeats it.
    offline.cancel({ messageId: id }).catch(() => {});
  };
  const isCorrection = (url: string, others: Field[]): boolean | undefined =>
    url.split("?")[0] === row.body.url.split("?")[0] &&
    correction?.sent?.every((field) => textsOf(others).map(String).includes(field));
  if (correction.isDone || rows.some(([other, its]) => other !== row && isCorrection(other.body.url, its)))
    return finish();
  if (hasBegun) return;
  hasBegun = true;

  const formNow = (): HTMLFormElement | undefined => formFor(row, fields);
  const isAnswer = Math.abs(performance.timeOrigin - at) < AT_ONCE;
  if (!sent && location.href !== pageOf(row.body)) return;
  // The user has gone elsewhere, and a later form is no correction.
  if (sent && !(isAnswer && formNow())) update();
  if (!sent) whenFound(formNow, (form) => correction && fill(form, fields));
  watchSubmits(formNow);
  new BroadcastChannel(SAVED_FORMS).onmessage = ({ data }): unknown => isCorrection(data[0], data[1]) && finish();
  if (isAnswer && (await (offline as { [FORMS]?: FormsHook })[FORMS]?.showsSaved(row.body))) finish();
}

/** A script may add the form later, as when the user opens a dialog. */
function whenFound(find: () => HTMLFormElement | undefined, use: (form: HTMLFormElement) => void): void {
  const look = (): void => {
    const form = find();
    if (!form) return;
    observer.disconnect();
    use(form);
  };
  const observer = new MutationObserver(look);
  observer.observe(document, { childList: true, subtree: true });
  look();
}

function watchSubmits(formNow: () => HTMLFormElement | undefined): void {
  const note = ({ target, eventPhase, defaultPrevented }: Event): void => {
    const [form, used] = [formNow(), (target as Element).closest("a[href]:not([href^='#']),form")];
    if (!correction || correction.isDone) return;
    const at = eventPhase === Event.BUBBLING_PHASE && !defaultPrevented ? Date.now() : 0;
    if (used === form) update({ id: correction.id, sent: textsOf(new FormData(form)).map(String), at });
    else if ((form || correction.sent) && used?.matches("a")) update();
  };
  // htmx can send a form without a `submit` event. Only at its end does that event show whether the browser will navigate.
  for (const type of ["click", "submit"]) addEventListener(type, note, true);
  addEventListener("submit", note);
  addEventListener("popstate", () => update());
}

/** Of the forms with its fields, the one that has the most, the same action and the same hidden values. */
function formFor({ body }: Row, fields: Field[]): HTMLFormElement | undefined {
  const scoreOf = (form: HTMLFormElement): number => {
    const found = textsOf(fields).map(([name, text]): number => {
      const control = form.elements.namedItem(name) as HTMLInputElement | null;
      return Number(control && (control.type !== "hidden" || control.value === text));
    });
    const action = new URL(form.getAttribute("hx-post") ?? form.action, form.baseURI).href === body.url;
    return found.reduce((sum, one) => sum + one, Number(action));
  };
  return [...document.forms].filter(scoreOf).sort((one, other) => scoreOf(other) - scoreOf(one))[0];
}

function fill(form: HTMLFormElement, fields: Field[]): void {
  const left = [...fields];
  const controls = ([...form.elements] as HTMLInputElement[]).filter(
    ({ name, type, disabled }) => name && !disabled && !/hidden|submit|button|output/.test(type),
  );
  for (const control of controls) {
    const own = left.filter(([name]) => name === control.name);
    const has = ({ value }: { value: string }): boolean => own.some((field) => field[1] === value);
    if (/checkbox|radio/.test(control.type)) control.checked = has(control);
    else if (control.type === "select-multiple")
      for (const option of control.querySelectorAll("option")) option.selected = has(option);
    else if (control.type === "file") {
      const transfer = new DataTransfer();
      for (const [, file] of own) if ((file as File).name) transfer.items.add(file as File);
      control.files = transfer.files;
    } else if (own[0]) control.value = left.splice(left.indexOf(own[0]), 1)[0]?.[1] as string;
    control.dispatchEvent(new Event("input", { bubbles: true }));
  }
  controls[0]?.focus();
}
