// Fix: opens a form's page and fills it in. A failed form is discarded once a correction with all of its input is stored or saved.
//
// If Fix could not fill in all of the input, the form stays in the list, with the missing values to copy and the files to download.
// It also stays if a hidden field may have held the user's input, and the correction has another value there.
// A correction that is saved online is noticed only with `forms()`. If its submit loads another page, that page needs the element too.
import { type Field, pageOf } from "../forms/fields.js";
import { safely } from "../../shared/errors.js";
import { type Entry, SAVED_FORMS } from "../util/forms-hook.js";
import type { OfflineFetch } from "../types/fetch.js";
import { fill, formFor, isUnseen, missingIn } from "./fill.js";
import { setLeft, textsOf } from "./values.js";
import { offlineHooksOf } from "../hooks.js";

/** It passes from one page of the tab to the next. */
interface Correction {
  /** The key of its entry. */
  id: string;
  /** Where the form is to be filled in. */
  page?: string;
  /** The fields at the last submit, if that had all of the input. */
  sent?: number[];
  /** The ids of the requests that had those fields before that submit. */
  twins?: string[];
  /** When that submit began a navigation. */
  at?: number;
  isDone?: boolean;
}

const KEY = "pocket-broker:fix";
/** A page that began to load within so many milliseconds of a submit is its answer. */
const AT_ONCE = 1_000;

export let correction: Correction | undefined = safely(() => JSON.parse(sessionStorage[KEY]));
let hasBegun = false;
let listed: Entry[] = [];
/** The form that this page has filled in. */
let filled: HTMLFormElement | undefined;
/** What could not be put back into it. */
let left: Field[] | undefined;

function update(next?: Correction): void {
  correction = next;
  sessionStorage[KEY] = JSON.stringify(next);
}

/** The correction may be saved online, and then its text must not stay on disk. */
const checksumsOf = (fields: Iterable<Field>): number[] =>
  textsOf(fields).map((field) => [...String(field)].reduce((sum, letter) => (sum * 31 + letter.charCodeAt(0)) | 0, 0));

export async function openForm(offline: OfflineFetch, entry: Entry): Promise<void> {
  const page = (await offlineHooksOf(offline).forms?.visitedPage(entry.row.body)) ?? pageOf(entry.row.body);
  // The page may be gone, or lack the form.
  setLeft(entry, entry.fields);
  update({ id: entry.key, page });
  location.assign(page);
}

/** Call it at each change of the entries or of the page's forms. */
export async function followFix(offline: OfflineFetch, entries: Entry[]): Promise<void> {
  const entry = entries.find(({ key }) => key === correction?.id);
  if (!entry || !correction) return;
  listed = entries;
  const { id, sent, twins, at = 0 } = correction;
  const finish = (): void => {
    update({ id, isDone: true });
    // If this fails, the next change or page repeats it.
    offline.cancel({ messageId: id }).catch(() => {});
  };
  if (correction.isDone || idsWith(entry, sent).some((other) => !twins?.includes(other))) return finish();

  const form = formFor(entry);
  if (!sent && !left) {
    // A script may add the form later, as when the user opens a dialog.
    if (!form || location.href !== correction.page) return;
    filled = form;
    left = fill(form, entry);
  }
  if (hasBegun) return;
  hasBegun = true;

  const isAnswer = Math.abs(performance.timeOrigin - at) < AT_ONCE;
  // The user has gone elsewhere, and a later form is no correction.
  if (sent && !(isAnswer && form)) update();
  watchSubmits(entry);
  new BroadcastChannel(SAVED_FORMS).onmessage = ({ data }): void => {
    if (isCorrection(entry, correction?.sent, data[0], data[1])) finish();
  };
  if (isAnswer && (await offlineHooksOf(offline).forms?.showsSaved(entry.row.body))) finish();
}

function isCorrection({ row }: Entry, sent: number[] | undefined, url: string, fields: Field[]): boolean {
  if (!sent || url.split("?")[0] !== row.body.url.split("?")[0]) return false;
  const checksums = checksumsOf(fields);
  return sent.every((checksum) => checksums.includes(checksum));
}

const idsWith = (entry: Entry, sent: number[] | undefined): string[] =>
  listed.filter(({ row, fields }) => isCorrection(entry, sent, row.body.url, fields)).map(({ row }) => row.messageId);

function watchSubmits(entry: Entry): void {
  /** Whether the filled form was submitted whole. The server's answer may then replace it. */
  let wasSubmitted = !filled;
  const note = (event: Event): void => {
    const form = formFor(entry);
    const used = (event.target as Element).closest("a[href]:not([href^='#']),form");
    if (correction?.id !== entry.key || correction.isDone) return;
    if (used?.matches("a")) update();
    if (used !== form || !(form === filled || wasSubmitted)) return;
    const isLost = (field: Field): boolean => left?.includes(field) || isUnseen(form, field);
    const isSubmit = event.type !== "click";
    if (entry.receipt || (form === filled && missingIn(form, entry).some(isLost))) {
      // The row stays, whatever the answer is.
      if (isSubmit) update();
      return;
    }
    wasSubmitted ||= isSubmit;
    const sent = checksumsOf(new FormData(form));
    // Only at its end does a submit show whether the browser will navigate.
    const navigates = event.eventPhase === Event.BUBBLING_PHASE && !event.defaultPrevented;
    update({ id: entry.key, sent, twins: idsWith(entry, sent), at: navigates ? Date.now() : 0 });
  };
  // A script can send a form without a `submit` event.
  for (const type of ["click", "submit", "htmx:configRequest"]) addEventListener(type, note, true);
  addEventListener("submit", note);
  addEventListener("popstate", () => update());
}
