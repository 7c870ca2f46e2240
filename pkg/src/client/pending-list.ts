// A list of pending messages that `watch` keeps between reads, so that it reads and decodes only the messages that have changed.
import { AS_IS, unpack } from "../body/blobs.js";
import { copied } from "../util/copy.js";
import type { RawObstacles, RawPending, RawPendingChanges } from "../wasm/raw.js";
import type { PendingMessage } from "../types/pending.js";

/** The part of the list that has the delayed messages. See `ListPlace` in src/model/pending.rs. */
const DELAYED = 2;

interface Entry { row: RawPending; part: number; order: number; source: number }

/** The list as of one read. It never changes. */
export interface PendingList {
  entries: Entry[];
  obstacles: RawObstacles | undefined;
  version: number[];
}

export interface PendingListReader {
  /** The current list. Without `earlier`, it reads the whole queue. */
  read(earlier: PendingList | undefined): Promise<PendingList>;
  /** New objects for the application. */
  messages(list: PendingList): Promise<PendingMessage[]>;
}

/** By the result of `pending`. */
export const listReaders: WeakMap<object, PendingListReader> = /* @__PURE__ */ new WeakMap();

/** `rows` are those of `changes`, decoded. `PendingChanges::apply` does the same in Rust. */
export function applied(earlier: PendingList | undefined, changes: RawPendingChanges, rows: RawPending[]): PendingList {
  const [conversations, stamps] = [new Set(changes.conversations), new Set(changes.stamps)];
  const entries = (changes.isWhole ? [] : earlier?.entries ?? []).filter(({ part, source }) => !(part === DELAYED ? stamps : conversations).has(source));
  const place = (index: number): number => changes.places[index] as number;
  for (const [index, raw] of rows.entries()) {
    // Unpacking changes the stored value, so it can be done only once.
    const row = raw.packing === AS_IS ? raw : { ...raw, body: unpack(raw.body, raw.packing), packing: AS_IS };
    entries.push({ row, part: place(3 * index), order: place(3 * index + 1), source: place(3 * index + 2) });
  }
  if (!changes.isWhole) entries.sort((one, other) => one.part - other.part || one.order - other.order || one.source - other.source);
  return { entries, obstacles: changes.obstacles ?? undefined, version: changes.version };
}

/** A kept row as a new read would return it: with the queue's current obstacles, and a body that the application may change. */
export function currentRow({ row }: Entry, obstacles: RawObstacles | undefined): RawPending {
  const waits = (row.state === "ready" || row.state === "retrying") && !row.running;
  // A row that is leased has just been read.
  return { ...row, body: copied(row.body), obstacles: waits && !row.obstacles?.isLeased ? obstacles : row.obstacles };
}
