// What every list view consists of: a toolbar, a live grid, and the details of the selected row.
import type { ComponentChildren } from "preact";
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import type { BrokerEvents } from "../broker/index.js";
import { BulkButton, type Bulk } from "./bulk.js";
import { useFocusFallback, useInspection, useRedraw } from "./context.js";
import { useField } from "./controls.js";
import { Details } from "./details.js";
import { DownloadButton, type About } from "./download.js";
import { counted, number, quoted } from "./format.js";
import { Grid, ROW_HEIGHT, type Column } from "./grid.js";
import { BODY_LENGTH, Listing, MAX_ROWS, type Entry, type Matcher, type Source } from "./listing.js";
import { matcherOf } from "./search.js";

const SHORT_LIST = 1_000;
const BODIES = `ids, the first ${number(BODY_LENGTH)} characters of each body, and the other columns except running times`;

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
  /** Buttons for the row whose details are open. `whole` has its body, once that has been read. */
  actions?(row: R, whole: R | undefined): ComponentChildren;
  /** Actions on the selected rows, or without a selection on all that are listed. */
  bulk?: Bulk<R>[];
  /** What Enter does on a row. */
  onOpen?(row: R): void;
  /** What a search covers, for the text that says that nothing matches. */
  searched?: string;
  /** The queue that the list is limited to, for the same text. Empty for all. */
  queue?: string;
  /** Stands below the toolbar, so that a change of its height moves no button. */
  notes?: ComponentChildren;
  /** Stands beside the rows. */
  aside?: ComponentChildren;
  /** Goes into a download, ahead of the rows. */
  about?: About;
  rowHeight?: number;
  minWidth?: number;
  /** Actions for the toolbar. They come last, so that they take no other control's place when they appear. */
  buttons?: ComponentChildren;
  /** Filters for the toolbar. */
  children?: ComponentChildren;
}

export function Table<R extends object>({ noun, source, columns, empty, actions, bulk = [], onOpen, searched = BODIES, queue, notes, aside, about, rowHeight = ROW_HEIGHT, minWidth = 0, buttons, children }: TableProps<R>) {
  const { place } = useInspection();
  const [typed, searchField] = useField("search", `Search ${noun}s`, "Search");
  const search = typed.trim();
  // A timeline's columns change as it is read, which must not start the list afresh.
  const shown = useRef(columns);
  shown.current = columns;
  const listing = useListing(source, useMemo(() => matcherOf(search, () => shown.current), [search]));
  const grid = useRef<HTMLDivElement>(null);
  const [selection, setSelection] = useState<{ listing: Listing<R>; entry: Entry<R> }>();
  const chosen = selection?.listing === listing ? selection.entry : undefined;
  const index = listing.indexOf(chosen?.key);
  // A row that has left the list stays on display: on a busy queue it would otherwise vanish while it is being read.
  const entry = listing.entryOf(chosen?.key) ?? chosen;

  const checks = useChecks(listing);
  const isChecked = checks.isInUse;
  async function* chosenRows() {
    for await (const row of listing.all()) if (!isChecked || checks.keys.has(source.key(row))) yield row;
  }
  /** Whether the action can change none of the chosen rows. That is known only if they have all been read. */
  const isIdle = ({ applies = () => true }: Bulk<R>) => (isChecked || listing.total === listing.entries.length)
    && !listing.entries.some(({ key, row }) => (!isChecked || checks.keys.has(key)) && applies(row));

  // The row that a link leads to is selected once, when the list has read it.
  const toSelect = useRef(place.selected);
  useLayoutEffect(() => {
    const found = listing.entryOf(toSelect.current);
    if (found === undefined) return;
    toSelect.current = undefined;
    setSelection({ listing, entry: found });
  });

  const focusGrid = () => grid.current?.focus({ preventScroll: true });
  const toolbar = useFocusFallback(focusGrid);
  function close() {
    setSelection(undefined);
    focusGrid();
  }

  return (
    <>
      <div ref={toolbar} class="toolbar">
        {searchField}
        {children}
        <DownloadButton noun={noun} which={isChecked ? "selected" : "listed"} rows={chosenRows} about={about} />
        {bulk.map((each) => (
          <BulkButton key={each.verb} bulk={each} noun={noun} scope={isChecked ? "selected" : "all"} rows={chosenRows} isIdle={isIdle(each)} />
        ))}
        {buttons}
        <div class="tally">
          <span class="checked" aria-live="polite">{isChecked && `${number(checks.keys.size)} selected`}</span>
          {isChecked && <button class="link" onClick={checks.clear}>Clear selection</button>}
          <span class="total" hidden={isChecked}>{totalText(listing, noun)}</span>
        </div>
      </div>
      {notes && <div class="notes">{notes}</div>}
      {listing.error && <p class="banner" role="alert">{listing.error}</p>}
      <div class="split" onKeyDown={(event) => event.key === "Escape" && close()}>
        <div class="list">
          <Grid element={grid} label={`${noun}s`} columns={columns} listing={listing} selected={index} rowHeight={rowHeight} minWidth={minWidth}
            onOpen={onOpen} checks={bulk.length > 0 ? checks : undefined}
            onSelect={(selected) => setSelection({ listing, entry: selected })} />
          {listing.total === 0 && !listing.error && <p class="empty">{search ? `Nothing ${queue ? `in ${quoted(queue)} ` : ""}matches. The search covers ${searched}.` : empty}</p>}
        </div>
        {entry ? (
          <Details key={entry.key} noun={noun} entry={entry} listing={listing} isGone={index === undefined} onClose={close} onFocusLost={focusGrid}
            actions={(whole) => actions?.(entry.row, whole)}>
            {aside}
          </Details>
        ) : aside && <div class="details aside">{aside}</div>}
      </div>
    </>
  );
}

/** `keys` are those of the selected rows that are still listed. Only the user ends a selection, because the actions then turn to all rows. */
function useChecks<R extends object>(listing: Listing<R>) {
  const redraw = useRedraw();
  const keys = useMemo(() => new Set<string>(), [listing]);
  const toggle = (key: string) => {
    if (!keys.delete(key)) keys.add(key);
    redraw();
  };
  const clear = () => {
    keys.clear();
    redraw();
  };
  return { keys: new Set([...keys].filter((key) => listing.indexOf(key) !== undefined)), isInUse: keys.size > 0, toggle, clear };
}

function totalText({ total, entries, error }: Pick<Listing<object>, "total" | "entries" | "error">, noun: string): string {
  if (error) return "";
  if (total === undefined && entries.length === MAX_ROWS) return `Only the first ${counted(MAX_ROWS, noun)}`;
  if (total === undefined) return entries.length === 0 ? "Loading…" : `${number(entries.length)}+ ${noun}s`;
  return (total > MAX_ROWS ? `First ${number(MAX_ROWS)} of ` : "") + counted(total, noun);
}

export function useListing<R extends object>(source: LiveSource<R>, matches?: Matcher<R>): Listing<R> {
  const { broker, readAt } = useInspection();
  const redraw = useRedraw();
  const listing = useMemo(() => new Listing(source, matches, redraw), [source, matches]);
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
