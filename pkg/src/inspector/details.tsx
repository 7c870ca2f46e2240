// The selected row in full, under the field names of the API.
import type { ComponentChildren } from "preact";
import { useLayoutEffect, useMemo, useState } from "preact/hooks";
import { useFocusFallback, useInspection } from "./context.js";
import { bodyText } from "./download.js";
import { clipped, errorText, localTime, number } from "./format.js";
import { BODY_LENGTH, bodyField, bodyOf, type Entry, type Listing } from "./listing.js";
import { print } from "./print.js";

const FIELD_LENGTH = 4_000;
/** Fields that explain a problem come first, and get the full width. */
const PROMINENT: Record<string, string> = { waitsFor: "Waits for", whyDropped: "Why it was dropped", outcome: "Outcome", doubt: "Why it is unknown", exceptionMessage: "Error", error: "Error", lastError: "Last error", transmissionStatus: "Reason", stackTrace: "Stack trace" };
/** The first of these that a row has is its id. */
const ID_FIELDS = ["messageId", "conversationId", "conversationGroupId"];

interface DetailsProps<R extends object> {
  noun: string;
  entry: Entry<R>;
  listing: Listing<R>;
  isGone: boolean;
  onClose(): void;
  onFocusLost(): void;
  /** The row's buttons. */
  actions(whole: R | undefined): ComponentChildren;
  /** Shown before the fields. */
  children: ComponentChildren;
}

export function Details<R extends object>({ noun, entry, listing, isGone, onClose, onFocusLost, actions, children }: DetailsProps<R>) {
  const { whole, note } = useWhole(entry, listing);
  // A link also disappears when the row changes to a state that it does not apply to.
  const buttons = useFocusFallback(onFocusLost);
  const root = buttons.current?.getRootNode() as ShadowRoot | undefined;
  // The buttons stay while a dialog is open, because it hands the focus back to one of them.
  const hidesButtons = isGone && !root?.querySelector("dialog[open]");

  const fields = Object.entries(entry.row).filter(([name]) => name !== bodyField(entry.row) && name !== "headers");
  const headers = headersOf(entry.row);
  const id = ID_FIELDS.map((name) => Reflect.get(entry.row, name)).find((value) => typeof value === "string");
  const rowButtons = hidesButtons ? undefined : actions(whole);
  return (
    <section class="details" aria-labelledby="details-title" tabIndex={0}>
      <div class="heading">
        <h2 id="details-title">{noun}</h2>
        {id && <CopyButton what="id" text={() => id} />}
        <button class="close" aria-label="Close details" onClick={onClose}>×</button>
      </div>
      {isGone && <p class="note">This {noun} is no longer in the list.</p>}
      {rowButtons && <div ref={buttons} class="buttons">{rowButtons}</div>}
      {fields.map(([name, value]) => name in PROMINENT && value && (
        <><h3>{PROMINENT[name]}</h3><Text label={PROMINENT[name]}>{fieldText(value)}</Text></>
      ))}
      {bodyField(entry.row) in entry.row && <Body entry={entry} whole={whole} note={note} />}
      {Object.keys(headers).length > 0 && <><h3>Headers</h3><Text label="Headers">{fieldText(headers)}</Text></>}
      {children}
      <h3>Fields</h3>
      <dl class="fields">
        {fields.map(([name, value]) => !(name in PROMINENT) && <div><dt>{name}</dt><dd>{fieldText(value)}</dd></div>)}
      </dl>
    </section>
  );
}

/** Focusable, so that it can be scrolled by keyboard. */
export function Text({ label, children }: { label: string | undefined; children: string }) {
  return <pre role="group" aria-label={label} tabIndex={0}>{children}</pre>;
}

const headersOf = (row: object) => (row as { headers?: Record<string, string> }).headers ?? {};

function fieldText(value: unknown): string {
  if (value instanceof Date) return localTime(value);
  return typeof value === "string" ? clipped(value, FIELD_LENGTH) : print(value, FIELD_LENGTH, "  ");
}

/** The row with its body. A large one is read again, and then there is a note until it has come. */
function useWhole<R extends object>(entry: Entry<R>, listing: Listing<R>): { whole?: R; note?: string } {
  const [loaded, setLoaded] = useState<{ whole?: R; note?: string }>({});
  // `retryWith` changes the body of a message, and this header with it.
  const version = headersOf(entry.row)["HttpRetryKey"];
  useLayoutEffect(() => {
    const stop = new AbortController();
    setLoaded({ note: "Loading the rest…" });
    if (entry.isBodyDropped) {
      listing.reread(entry, stop.signal).then(
        (whole) => (whole ? { whole } : { note: "The message was gone before the rest could be read." }),
        (error) => ({ note: errorText(error) }),
      ).then((result) => stop.signal.aborted || setLoaded(result));
    }
    return () => stop.abort();
  }, [entry.preview, version]);
  return entry.isBodyDropped ? loaded : { whole: entry.row };
}

export function CopyButton({ what, text }: { what: string; text(): string }) {
  const { say } = useInspection();
  async function copy() {
    // Browsers have no Clipboard API on plain http.
    if (navigator.clipboard === undefined) return "This page can’t use the clipboard. Select the text, and copy it yourself.";
    await navigator.clipboard.writeText(text());
    return `Copied the ${what}.`;
  }
  return <button class="link" onClick={() => copy().catch(errorText).then(say)}>Copy {what}</button>;
}

function Body<R extends object>({ entry, whole, note }: { entry: Entry<R>; whole: R | undefined; note: string | undefined }) {
  const text = useMemo(() => (whole ? print(bodyOf(whole), BODY_LENGTH, "  ") : entry.preview), [whole]);
  const title = { body: "Body", result: "Result", input: "Input" }[bodyField(entry.row)];
  return (
    <>
      <div class="heading">
        <h3>{title}</h3>
        {whole && <CopyButton what={title.toLowerCase()} text={() => bodyText(bodyOf(whole))} />}
        {whole && <button class="link" onClick={() => console.log(whole)}>Log to console</button>}
      </div>
      <div class="body"><Text label={title}>{text}</Text></div>
      {note && <p class="note">{note}</p>}
      {text.length > BODY_LENGTH && <p class="note">Showing the first {number(BODY_LENGTH)} characters. Log it to the console to see all of it.</p>}
    </>
  );
}
