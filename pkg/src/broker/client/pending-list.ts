// A list of pending messages that `watch` keeps between reads, so that it reads and decodes only the messages that have changed.
import { AS_IS, unpack } from "../body/blobs.js";
import type { RawObstacles, RawPending, RawPendingChanges } from "../wasm/raw.js";

/** The part of the list that has the delayed messages. See `ListPlace` in src/model/pending.rs. */
const DELAYED = 2;

interface Entry {
  row: RawPending;
  part: number;
  order: number;
  source: number;
  number: number;
}

/** The list as of one read. It never changes. */
export interface PendingList {
  entries: Entry[];
  obstacles: RawObstacles | undefined;
  version: number[];
}

/** `rows` are those of `changes`, decoded. `PendingChanges::apply` does the same in Rust. */
export function applied(earlier: PendingList | undefined, changes: RawPendingChanges, rows: RawPending[]): PendingList {
  const place = (index: number): number => changes.places[index] as number;
  const added = rows.map(
    (raw, index): Entry => ({
      // Unpacking changes the stored value, so it can be done only once.
      row: raw.packing === AS_IS ? raw : { ...raw, body: unpack(raw.body, raw.packing), packing: AS_IS },
      part: place(4 * index),
      order: place(4 * index + 1),
      source: place(4 * index + 2),
      number: place(4 * index + 3),
    }),
  );
  const entries = changes.isWhole ? added : unchanged(earlier?.entries ?? [], changes).concat(added);
  if (!changes.isWhole)
    entries.sort((one, other) => one.part - other.part || one.order - other.order || one.source - other.source);
  return { entries, obstacles: changes.obstacles ?? undefined, version: changes.version };
}

/** The entries that the changes leave. If their lane has a new first message, they now wait for that. */
function unchanged(entries: Entry[], changes: RawPendingChanges): Entry[] {
  const [stamps, heads] = [new Set(changes.stamps), new Map(changes.heads)];
  const same = new Map(changes.conversations.map(([conversation, from, to]) => [conversation, { from, to }]));
  const stays = ({ part, source, number }: Entry): boolean => {
    if (part === DELAYED) return !stamps.has(source);
    const rows = same.get(source);
    return rows === undefined || (number >= rows.from && number < rows.to);
  };
  return entries.filter(stays).map((entry) => {
    const { row } = entry;
    const blockedBy = row.blockedBy && heads.get(entry.source);
    return blockedBy === undefined || blockedBy === row.blockedBy ? entry : { ...entry, row: { ...row, blockedBy } };
  });
}

/** A kept row as a new read would return it: with the queue's current obstacles. Its body is still the kept one. */
export function currentRow({ row }: Entry, obstacles: RawObstacles | undefined): RawPending {
  const waits = (row.state === undefined || row.state === "retrying") && !row.running;
  // A row whose group is held has just been read.
  const isHeld = row.obstacles?.isLeased || row.obstacles?.awaitsTurn;
  return { ...row, obstacles: waits && !isHeld ? obstacles : row.obstacles };
}
