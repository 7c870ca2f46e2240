// The selected row in full, under the field names of the API.
import type { ComponentChildren } from "preact";
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { clipped, errorText, localTime, number } from "./format.js";
import { bodyField, bodyOf, type Entry, type Listing } from "./listing.js";
import { print } from "./print.js";

const BODY_LENGTH = 20_000;
const FIELD_LENGTH = 4_000;
/** Fields that explain a problem come first, and get the full width. */
const PROMINENT: Record<string, string> = { exceptionMessage: "Error", error: "Error", lastError: "Last error", transmissionStatus: "Reason", stackTrace: "Stack trace" };

interface DetailsProps<R extends object> {
  noun: string;
  entry: Entry<R>;
  listing: Listing<R>;
  isGone: boolean;
  onClose(): void;
  onFocusLost(): void;
  /** The row's buttons. */
  children: ComponentChildren;
}

export function Details<R extends object>({ noun, entry, listing, isGone, onClose, onFocusLost, children }: DetailsProps<R>) {
  const buttons = useRef<HTMLDivElement>(null);
  const root = buttons.current?.getRootNode() as ShadowRoot | undefined;
  // The buttons stay while a dialog is open, because it hands the focus back to one of them.
  const hidesButtons = isGone && !root?.querySelector("dialog[open]");
  const hadFocus = buttons.current?.contains(root?.activeElement ?? null);
  // A button also disappears when the row changes to a state that it does not apply to.
  useLayoutEffect(() => {
    if (hadFocus && !buttons.current?.contains(root?.activeElement ?? null)) onFocusLost();
  });

  const fields = Object.entries(entry.row).filter(([name]) => name !== bodyField(entry.row));
  return (
    <section class="details" aria-labelledby="details-title" tabIndex={0}>
      <div class="heading">
        <h2 id="details-title">Selected {noun}</h2>
        <button class="close" aria-label="Close details" onClick={onClose}>×</button>
      </div>
      {isGone && <p class="note">This {noun} is no longer in the list.</p>}
      {!hidesButtons && children && <div ref={buttons} class="buttons">{children}</div>}
      {fields.map(([name, value]) => name in PROMINENT && value && (
        <><h3>{PROMINENT[name]}</h3><Text label={PROMINENT[name]}>{fieldText(value)}</Text></>
      ))}
      {bodyField(entry.row) in entry.row && <Body entry={entry} listing={listing} />}
      <h3>Fields</h3>
      <dl class="fields">
        {fields.map(([name, value]) => !(name in PROMINENT) && <div><dt>{name}</dt><dd>{fieldText(value)}</dd></div>)}
      </dl>
    </section>
  );
}

/** Focusable, so that it can be scrolled by keyboard. */
function Text({ label, children }: { label: string | undefined; children: string }) {
  return <pre role="group" aria-label={label} tabIndex={0}>{children}</pre>;
}

function fieldText(value: unknown): string {
  if (value instanceof Date) return localTime(value);
  return typeof value === "string" ? clipped(value, FIELD_LENGTH) : print(value, FIELD_LENGTH, "  ");
}

function Body<R extends object>({ entry, listing }: Pick<DetailsProps<R>, "entry" | "listing">) {
  const [row, setRow] = useState(entry.isBodyDropped ? undefined : entry.row);
  const [note, setNote] = useState("Loading the rest…");
  useLayoutEffect(() => {
    const stop = new AbortController();
    if (entry.isBodyDropped) {
      listing.reread(entry, stop.signal).then(
        (found) => (found ? setRow(found) : setNote("The message was gone before the rest could be read.")),
        (error) => setNote(errorText(error)),
      );
    }
    return () => stop.abort();
  }, []);

  const text = useMemo(() => (row ? print(bodyOf(row), BODY_LENGTH, "  ") : entry.preview), [row]);
  const title = bodyField(entry.row) === "result" ? "Result" : "Body";
  return (
    <>
      <div class="heading">
        <h3>{title}</h3>
        {row && <button class="link" onClick={() => console.log(row)}>Log to console</button>}
      </div>
      <div class="body"><Text label={title}>{text}</Text></div>
      {row === undefined && <p class="note">{note}</p>}
      {text.length > BODY_LENGTH && <p class="note">Showing the first {number(BODY_LENGTH)} characters. Log it to the console to see all of it.</p>}
    </>
  );
}
