// What every list view consists of: a toolbar, a live grid, and the details of the selected row.
import type { ComponentChildren } from "preact";
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import type { BrokerEvents } from "../index.js";
import { useInspection, useRedraw } from "./context.js";
import { Details } from "./details.js";
import { counted, number } from "./format.js";
import { Grid, type Column } from "./grid.js";
import { Listing, MAX_ROWS, type Entry, type Source } from "./listing.js";

const SHORT_LIST = 1_000;

export interface LiveSource<R> extends Source<R> {
  /** Whether a commit affects the rows. Without it they are read again whenever the monitor has read. */
  isAffected?(change: BrokerEvents["changed"]): boolean;
  /** The rows also change without a commit, so a short list is read again whenever the monitor has read. */
  isVolatile?: boolean;
}

interface TableProps<R> {
  /** What a row is, in the singular. */
  noun: string;
  /** A different object starts the table afresh. */
  source: LiveSource<R>;
  columns: Column<R>[];
  empty: string;
  /** Buttons for the selected row. */
  actions?(row: R): ComponentChildren;
  /** Filters and buttons for the toolbar. */
  children?: ComponentChildren;
}

export function Table<R extends object>({ noun, source, columns, empty, actions, children }: TableProps<R>) {
  const { place } = useInspection();
  const [search, setSearch] = useState(place.search ?? "");
  const listing = useListing(source, search);
  const grid = useRef<HTMLDivElement>(null);
  const [selection, setSelection] = useState<{ listing: Listing<R>; entry: Entry<R> }>();
  const chosen = selection?.listing === listing ? selection.entry : undefined;
  const index = listing.indexOf(chosen?.key);
  // A row that has left the list stays on display: on a busy queue it would otherwise vanish while it is being read.
  const entry = listing.entryOf(chosen?.key) ?? chosen;

  // The row that a link leads to is selected once, when the list has read it.
  const toSelect = useRef(place.selected);
  useLayoutEffect(() => {
    const found = listing.entryOf(toSelect.current);
    if (found === undefined) return;
    toSelect.current = undefined;
    setSelection({ listing, entry: found });
  });

  const focusGrid = () => grid.current?.focus({ preventScroll: true });
  function close() {
    setSelection(undefined);
    focusGrid();
  }

  return (
    <>
      <div class="toolbar">
        <input type="search" aria-label={`Filter ${noun}s`} placeholder="Filter" value={search} onInput={(event) => setSearch(event.currentTarget.value)} />
        {children}
        <span class="total">{totalText(listing, noun)}</span>
      </div>
      {listing.error && <p class="banner" role="alert">{listing.error}</p>}
      <div class="split" onKeyDown={(event) => event.key === "Escape" && close()}>
        <div class="list">
          <Grid element={grid} label={`${noun}s`} columns={columns} listing={listing} selected={index}
            onSelect={(selected) => setSelection({ listing, entry: selected })} />
          {listing.total === 0 && !listing.error && <p class="empty">{search ? "Nothing matches the filter." : empty}</p>}
        </div>
        {entry && (
          <Details key={entry.key} noun={noun} entry={entry} listing={listing} isGone={index === undefined} onClose={close} onFocusLost={focusGrid}>
            {actions?.(entry.row)}
          </Details>
        )}
      </div>
    </>
  );
}

function totalText({ total, entries, error }: Pick<Listing<object>, "total" | "entries" | "error">, noun: string): string {
  if (error) return "";
  if (total === undefined) return entries.length === 0 ? "Loading…" : `${number(entries.length)}+ ${noun}s`;
  return (total > MAX_ROWS ? `First ${number(MAX_ROWS)} of ` : "") + counted(total, noun);
}

function useListing<R extends object>(source: LiveSource<R>, search: string): Listing<R> {
  const { broker, readAt } = useInspection();
  const redraw = useRedraw();
  const listing = useMemo(() => new Listing(source, search, redraw), [source, search]);
  const refresh = () => document.hidden || listing.refresh();
  useLayoutEffect(() => {
    const stop = new AbortController();
    broker.addEventListener("changed", ({ detail }) => source.isAffected?.(detail) && refresh(), { signal: stop.signal });
    document.addEventListener("visibilitychange", refresh, { signal: stop.signal });
    listing.refresh();
    return () => {
      stop.abort();
      listing.stop();
    };
  }, [listing]);
  useLayoutEffect(() => {
    if (source.isAffected === undefined || listing.error || (source.isVolatile && listing.entries.length <= SHORT_LIST)) refresh();
  }, [readAt]);
  return listing;
}
