// Messages whose bodies are still staged, because the broker could not store them. `src/rules/placeholder.rs` has the broker's side.
import { AS_IS } from "../body/blobs.js";
import type { RelaySource } from "../types/outbox.js";
import { completion, resultOf } from "../../shared/indexed-db.js";
import { openExisting } from "../../shared/opening.js";
import type { Staged, StagedValue } from "../util/staged.js";
import { waiting } from "../util/reasons.js";
import type { Batch, RawPending } from "../wasm/raw.js";
import { type Core, openRaw } from "./core.js";

/** The packing of a body that is a `Placeholder`. It continues those of body/blobs.ts. */
export const STAGED = 3;

/** Where the staged record is, and why it stays there. The storage promise covers it. */
export interface Placeholder extends RelaySource {
  storeKey: number;
  messageId: string;
  queue: string;
  key: string | undefined;
  reason: string;
}

/** By message id, the placeholders that each broker has made or listed. */
const known: WeakMap<Core, Map<string, Placeholder>> = /* @__PURE__ */ new WeakMap();

export function remember(core: Core, placeholder: Placeholder): void {
  known.set(core, (known.get(core) ?? new Map()).set(placeholder.messageId, placeholder));
}

/** The rows, each placeholder with its staged body. */
export function withStagedBodies<R extends { body: unknown; packing: number }>(
  core: Core,
  rows: R[],
): R[] | Promise<R[]> {
  if (!rows.some(({ packing }) => packing === STAGED)) return rows;
  return Promise.all(
    rows.map(async (row): Promise<R> => {
      if (row.packing !== STAGED) return row;
      const placeholder = row.body as Placeholder;
      remember(core, placeholder);
      // A message whose body can't be read is listed without it, so that the user can cancel it.
      const staged = await stagedRecord(placeholder, "read").catch((): undefined => undefined);
      return {
        ...row,
        body: staged?.body,
        packing: staged?.packed?.packing ?? AS_IS,
        ...((row as Partial<RawPending>).lastError == null && waiting(placeholder.reason)),
      };
    }),
  );
}

/** The same for batches. */
export function batchesWithStagedBodies(core: Core, batches: Batch[]): Batch[] | Promise<Batch[]> {
  if (!batches.some(({ packings }) => packings?.includes(STAGED))) return batches;
  return Promise.all(
    batches.map(async (batch): Promise<Batch> => {
      if (batch.packings === null) return batch;
      const rows = await withStagedBodies(
        core,
        batch.packings.map((packing, index) => ({ body: batch.bodies[index], packing })),
      );
      return { ...batch, bodies: rows.map(({ body }) => body), packings: rows.map(({ packing }) => packing) };
    }),
  );
}

/** After a `cancel`: frees the space of the placeholders that are gone, because no relay may be running. */
export async function deleteStagedBodies(core: Core, queue: string): Promise<void> {
  for (const placeholder of known.get(core)?.values() ?? []) {
    if (placeholder.queue !== queue) continue;
    const { messageId, key } = placeholder;
    try {
      const { rows } = await openRaw(core).pending(queue, { messageId, ...(key !== undefined && { key }) }, null, true);
      if (rows.length > 0) continue;
      known.get(core)?.delete(messageId);
      await stagedRecord(placeholder, "delete");
    } catch {
      // The cancel has committed, and the next relay deletes the record.
    }
  }
}

/** Milliseconds to wait for the application's database, whose transaction or upgrade may be waiting for this very call. */
const TIMEOUT = 2_000;

function stagedRecord(
  { database, store: name, storeKey, messageId }: Placeholder,
  action: "read" | "delete",
): Promise<Staged | undefined> {
  const work = async (db: IDBDatabase): Promise<Staged | undefined> => {
    const store = db.transaction(name, action === "read" ? "readonly" : "readwrite").objectStore(name);
    const staged = ((await resultOf(store.get(storeKey))) as Partial<StagedValue> | undefined)?.pocketBroker;
    if (staged?.messageId !== messageId) return undefined;
    if (action === "read") return staged;
    store.delete(storeKey);
    await completion(store.transaction);
    return staged;
  };
  return new Promise((resolve, reject): void => {
    const timer = setTimeout(resolve, TIMEOUT);
    openExisting(database)
      .then((db) => db && work(db).finally(() => db.close()))
      .then(resolve, reject)
      .finally(() => clearTimeout(timer));
  });
}
