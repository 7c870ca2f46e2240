// Takes a note of each form at its submit. Only that of a queued form is stored, so an online form leaves nothing on disk.
import { broadcast } from "../../shared/broadcast.js";
import type { Note } from "../util/forms-hook.js";
import { readMap, writeMap } from "../util/stored-map.js";
import { controlsOf, isProse, onNewElements } from "./controls.js";
import { collapsed } from "./html.js";
import { isSecret } from "./fields.js";
import { isSamePath } from "./submission.js";

interface Draft {
  url: string;
  /** Tell apart the buttons and forms of a list, which share a URL. */
  pairs: { name: string; value: string }[];
  note: Note;
}

const QUEUED_FORMS = "pocket-broker:queued-forms";
/** For 500 receipts and a long queue. */
export const MOST_NOTES = 700;
const MOST_DRAFTS = 20;
const MOST_NAMES = 20;
const LONGEST_TEXT = 60;

/** Newest first. */
let drafts: Draft[] = [];
/** The value of each control when its form appeared. A hidden input has no default that would tell. */
const firstValues = new WeakMap<Element, string>();
const knownForms = new WeakSet<Element>();
/** Where the notes of the page's user are stored. */
let storageKey = "";

export function takeNotes(key: string): void {
  const hasBegun = storageKey;
  storageKey = key;
  if (hasBegun || !globalThis.document) return;
  readNewForms();
  onNewElements(readNewForms);
  addEventListener("DOMContentLoaded", readNewForms);
  addEventListener("submit", ({ target, submitter }) => draft(target as Element, submitter), true);
  addEventListener("htmx:configRequest", (event) => {
    const { elt, triggeringEvent, path } = (event as CustomEvent).detail;
    draft(elt, triggeringEvent?.submitter ?? elt.closest("button,a"), path);
  });
  new BroadcastChannel(QUEUED_FORMS).onmessage = ({ data }): void => keepNote(storageKey, data[0], data[1], data[2]);
}

function readNewForms(): void {
  for (const form of document.forms) {
    if (knownForms.has(form)) continue;
    // Once it is parsed, a new field is a script's.
    if (document.readyState !== "loading") knownForms.add(form);
    for (const control of controlsOf(form)) firstValues.set(control, firstValues.get(control) ?? control.value);
  }
}

function draft(source: Element, pressed: HTMLElement | null, path?: string): void {
  const button = pressed as HTMLButtonElement | null;
  const form = source.closest("form");
  const filled = (form ? controlsOf(form) : []).filter(({ name, value }) => value && !isSecret(name));
  const isUnchanged = (control: HTMLInputElement): boolean => control.value === firstValues.get(control);
  const served = filled.filter(
    (control) => control.type === "hidden" && isUnchanged(control) && !isProse(control.value),
  );
  const texts = filled.filter(({ type }) => !/hidden|submit|button|checkbox|radio|select|password/.test(type));
  // A heading in the banner names the site.
  const heading =
    document.querySelector(":is(h1,h2):not(nav *,body>header *,#header *)") ?? document.querySelector("h1");
  const words = [heading?.textContent, button?.getAttribute("aria-label") || button?.textContent || button?.value];
  const note: Note = {
    at: Date.now(),
    action: words.flatMap((text) => collapsed(text ?? "").slice(0, LONGEST_TEXT) || []).join(" – "),
    typed: (texts.find((control) => !isUnchanged(control)) ?? texts[0])?.name,
    served: served.map(({ name }) => name).slice(0, MOST_NAMES),
  };
  const url =
    path ?? button?.getAttribute("formaction") ?? source.getAttribute("hx-post") ?? source.getAttribute("action") ?? "";
  const pairs = button?.name ? [...served, button] : served;
  drafts = [{ url: new URL(url, source.baseURI).href, pairs, note }, ...drafts].slice(0, MOST_DRAFTS);
}

/** Stores the note of a queued form, if this page has submitted it. */
export function keepNote(key: string, id: string, url: string, body: unknown): void {
  const sent = new URLSearchParams(String(body));
  const own = drafts.filter((each) => isSamePath(url, each.url));
  const best = own.find(({ pairs }) => pairs.every(({ name, value }) => sent.get(name) === value)) ?? own[0];
  if (!best) return;
  const notes = readMap<Note>(key);
  // Another tab may have submitted to the same URL.
  if (best.note.at > (notes.get(id)?.at ?? 0)) writeMap(key, notes.set(id, best.note), MOST_NOTES);
}

/** Call it before the "queued" answer, which makes the form's page go away. */
export async function announceQueued(request: Request, id: string): Promise<void> {
  const body = request.headers.get("content-type")?.includes("urlencoded") && (await request.clone().text());
  broadcast(QUEUED_FORMS, [id, request.url, body]);
}
