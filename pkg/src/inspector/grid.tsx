// A virtual table. The focus stays on the grid itself (aria-activedescendant), so rows can come and go without taking it along.
import { elementScroll, observeElementOffset, observeElementRect, Virtualizer } from "@tanstack/virtual-core";
import type { ComponentChildren, RefObject } from "preact";
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { Id } from "./cells.js";
import { useRedraw } from "./context.js";
import { clipped } from "./format.js";
import { MAX_ROWS, type Entry, type Listing } from "./listing.js";

export const ROW_HEIGHT = 28;
/** The virtualizer keeps a measurement per item, so its items are blocks of rows. */
const BLOCK = 10;
const CELL_LENGTH = 300;

export interface Column<R> {
  title: string;
  /** Shown instead of the title. */
  header?: ComponentChildren;
  /** In pixels; a column of kind "wide" takes most of the spare room, and shrinks when there is none. */
  width: number;
  /** Any of: wide, number, mono, and "extra" or "minor" for what is hidden first or second as the table narrows. */
  kind?: string;
  /** Replaces `kind` in a list with stored requests, where the body says most about a row. */
  kindWithRequests?: string;
  /** A search reads this too. */
  cell(row: R, preview: string): ComponentChildren;
}

export const BODY: Column<unknown> = {
  title: "Body", width: 200, kind: "wide mono", kindWithRequests: "wide mono requests",
  cell: (_, preview) => preview || <span class="quiet">no body</span>,
};

/** Left out while no row has a key. */
export const KEY: Column<{ key: string | null }> = { title: "Key", width: 120, kind: "mono", kindWithRequests: "mono minor", cell: (row) => <Id>{row.key ?? "–"}</Id> };

/** The broker's count leaves out `RetryLater` and the retries of `replay` and of a saga. No number is shown where that would mislead. */
export const attemptsColumn = <R extends { attempts: number; lastError: string | null }>(isRun: (row: R) => boolean): Column<R> => ({
  title: "Attempts", width: 84, kind: "number extra", cell: (row) => (isRun(row) || (row.attempts === 0 && row.lastError !== null) ? "–" : row.attempts),
});

/** What a column shows of a row. */
export function contentOf<R>(column: Column<R>, { row, preview, request }: Pick<Entry<R>, "row" | "preview" | "request">): ComponentChildren {
  return column.title === BODY.title && request ? <span class="request">{request.map((part) => <span>{part}</span>)}</span> : column.cell(row, preview);
}

interface GridProps<R extends object> {
  element: RefObject<HTMLDivElement | null>;
  label: string;
  columns: Column<R>[];
  listing: Listing<R>;
  selected: number | undefined;
  onSelect(entry: Entry<R>): void;
  onOpen: ((row: R) => void) | undefined;
  rowHeight: number;
  /** In pixels. A narrower grid scrolls sideways. */
  minWidth: number;
  /** Gives each row a checkbox. */
  checks: { keys: ReadonlySet<string>; toggle(key: string): void } | undefined;
}

export function Grid<R extends object>({ element, label, columns: all, listing, selected, onSelect, onOpen, rowHeight, minWidth, checks }: GridProps<R>) {
  const { entries, total } = listing;
  const columns = all.filter(({ title }) => title !== KEY.title || listing.hasKeys)
    .map((column) => (listing.hasRequests && column.kindWithRequests ? { ...column, kind: column.kindWithRequests } : column));
  const count = Math.min(MAX_ROWS, total ?? entries.length);
  const { shift, indexes } = useWindow(element, listing, count, rowHeight);
  /** The row that a key press asked for, until it has been read. */
  const [target, setTarget] = useState<number>();

  const lastChecked = [...checks?.keys ?? []].reduce((last, key) => Math.max(last, listing.indexOf(key) ?? 0), 0);
  const lastNeeded = Math.max(indexes.at(-1) ?? 0, selected ?? 0, target ?? 0, lastChecked);
  useLayoutEffect(() => listing.need(lastNeeded), [listing, lastNeeded]);
  useLayoutEffect(() => {
    const grid = element.current;
    if (grid === null) return;
    if (shift !== undefined) grid.scrollTop = shift;
    if (target === undefined) return;
    const index = Math.min(target, (total ?? Infinity) - 1);
    const entry = entries[index];
    if (entry !== undefined) onSelect(entry);
    if (entry !== undefined || total === 0) setTarget(undefined);
  });
  const selectedKey = entries[selected ?? -1]?.key;
  useLayoutEffect(() => reveal(selected), [selectedKey]);

  function reveal(index: number | undefined) {
    const grid = element.current;
    if (grid === null || index === undefined) return;
    // The sticky header takes the room of one row.
    grid.scrollTop = Math.min(index * rowHeight, Math.max(grid.scrollTop, (index + 2) * rowHeight - grid.clientHeight));
  }

  function onKeyDown(event: KeyboardEvent) {
    const grid = event.currentTarget as HTMLElement;
    const current = entries[selected ?? -1];
    if (event.key === " " && current) checks?.toggle(current.key);
    if (event.key === "Enter" && current && onOpen) {
      // The focus moves to a tab, which this key would press.
      event.preventDefault();
      return onOpen(current.row);
    }
    const page = Math.max(1, Math.floor(grid.clientHeight / rowHeight) - 2);
    const step = { "ArrowDown": 1, "ArrowUp": -1, "PageDown": page, "PageUp": -page, "Enter": 0, " ": 0 }[event.key];
    const stepped = selected === undefined ? Math.ceil(grid.scrollTop / rowHeight) : selected + (step ?? 0);
    const wanted = step === undefined ? { Home: 0, End: Infinity }[event.key] : stepped;
    if (wanted === undefined) return;
    event.preventDefault();
    const index = Math.max(0, Math.min(wanted, MAX_ROWS - 1));
    setTarget(index);
    reveal(index);
  }

  function check(event: Event, key: string) {
    // Opening the details would move the other checkboxes on a phone.
    event.stopPropagation();
    checks?.toggle(key);
    element.current?.focus({ preventScroll: true });
  }

  function row(index: number) {
    const entry = entries[index];
    const onClick = () => setTarget(index);
    return (
      <div key={entry?.key ?? index} id={entry && rowId(entry.key)} role="row" aria-rowindex={index + 2} aria-selected={index === selected}
        style={{ top: `${index * rowHeight}px` }} onClick={onClick}>
        {entry && checks && (
          <div role="gridcell" class="check" onClick={(event) => check(event, entry.key)}>
            <input type="checkbox" tabIndex={-1} aria-label={`Select row ${index + 1}`} checked={checks.keys.has(entry.key)} />
          </div>
        )}
        {entry === undefined ? <div role="gridcell" class="quiet">Loading…</div> : columns.map((column) => {
          const content = contentOf(column, entry);
          return <div role="gridcell" {...layout(column)}>{typeof content === "string" ? clipped(content, CELL_LENGTH) : content}</div>;
        })}
      </div>
    );
  }

  // The active descendant has to exist even when it is scrolled out of sight.
  const rendered = selected === undefined || indexes.includes(selected) ? indexes : [...indexes, selected].sort((one, other) => one - other);
  return (
    <div ref={element} role="grid" tabIndex={0} aria-label={label} aria-rowcount={total === undefined ? -1 : total + 1}
      aria-activedescendant={selectedKey && rowId(selectedKey)} style={{ "--row": `${rowHeight}px`, "--min": `${minWidth}px` }} onKeyDown={onKeyDown}>
      <div class="head" role="row" aria-rowindex={1}>
        {checks && <div role="columnheader" class="check"><span class="unseen">Selected</span></div>}
        {columns.map((column) => <div role="columnheader" {...layout(column)}>{column.header ?? column.title}</div>)}
      </div>
      {count > 0 && <div role="rowgroup" style={{ height: `${count * rowHeight}px` }}>{rendered.map(row)}</div>}
    </div>
  );
}

const rowId = (key: string) => `row-${key.replace(/[^a-z\d-]/gi, (character) => `_${character.charCodeAt(0)}_`)}`;
const layout = <R,>({ kind, width }: Column<R>) => ({ class: kind, style: { width: `${width}px` } });

/** The indexes of the rows to render, and the scroll position that keeps the same rows in sight if those above them have changed. */
function useWindow<R extends object>(element: RefObject<HTMLDivElement | null>, listing: Listing<R>, count: number, rowHeight: number) {
  const redraw = useRedraw();
  const virtualizer = useMemo(() => new Virtualizer<HTMLDivElement, HTMLElement>({
    count: 0, overscan: 1, estimateSize: () => BLOCK * rowHeight, getScrollElement: () => element.current, onChange: () => redraw(),
    observeElementRect, observeElementOffset, scrollToFn: elementScroll,
  }), []);
  virtualizer.setOptions({ ...virtualizer.options, count: Math.ceil(count / BLOCK) });
  useLayoutEffect(() => virtualizer._didMount(), []);
  useLayoutEffect(() => virtualizer._willUpdate());

  const before = useRef({ listing, entries: listing.entries });
  let shift: number | undefined;
  if (before.current.listing !== listing) {
    shift = 0;
  } else if (before.current.entries !== listing.entries && element.current?.scrollTop) {
    const { scrollTop } = element.current;
    const first = Math.floor(scrollTop / rowHeight);
    const moved = (listing.indexOf(before.current.entries[first]?.key) ?? first) - first;
    if (moved !== 0) shift = scrollTop + moved * rowHeight;
  }
  before.current = { listing, entries: listing.entries };
  // Waiting for the scroll event would leave the table blank for a frame.
  if (shift !== undefined) virtualizer.scrollOffset = shift;

  const indexes = virtualizer.getVirtualItems().flatMap((block) => Array.from({ length: BLOCK }, (_, offset) => block.index * BLOCK + offset));
  return { shift, indexes: indexes.filter((index) => index < count) };
}
