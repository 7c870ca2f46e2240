// `enqueue` and `send` while the page is being left. The engine reads before it writes, and such a page does not wait for that. So the call writes a staged
// record instead, as `openOutbox` does, and whichever broker of this name runs next relays it. The records have a database of their own, so that
// other calls need not look for them.
import { AS_IS } from "../body/blobs.js";
import { type Core, openRaw } from "../client/core.js";
import { Line, together } from "../client/line.js";
import type { Storer, Storing } from "../client/verbs.js";
import type { RelaySource } from "../types/outbox.js";
import { safely } from "../../shared/errors.js";
import { resultOf } from "../../shared/indexed-db.js";
import { openDatabase, openExisting } from "../../shared/opening.js";
import { CHECKED, leavingDatabase, OUTBOX_STORE, type StagedValue } from "../util/staged.js";
import { within } from "../../shared/waiting.js";
import { outsideAngular } from "../../shared/zones.js";
import { batchId, LeavingJournal, MARKS, type Mark } from "./leaving-journal.js";
import { relayOnce } from "./relay.js";

/** Milliseconds to wait for the database. The broker works without it. */
const TIMEOUT = 5_000;

/** How long a transaction waits for the next call. A codec that answers at once takes a few microtasks. */
const MICROTASKS = 32;

/** The version of the database. Older builds open any version, and use only the staged records. */
const VERSION = 2;

/** Larger batches would not fit into localStorage, so they are not encoded for it. */
const JOURNAL_BYTES = 4 * 1024 * 1024;

/** The events after which a page may run no further task. */
const LAST_EVENTS = ["beforeunload", "pagehide", "unload", "freeze"];

const isLast = (event: Event | undefined): boolean =>
  Boolean(event?.eventPhase) &&
  (event?.type === "visibilitychange" ? document.hidden : LAST_EVENTS.includes(event?.type ?? ""));

/** The messages of one call, once they are staged. */
interface Written {
  ids: Uint8Array;
  lastKey: number;
}

/** A transaction that takes further calls. `ended` resolves with what has staged its records, if anything. */
interface Batch {
  store: IDBObjectStore;
  records: StagedValue[];
  /** The bytes of its bodies. Infinity if it can't be copied to the journal. */
  size: number;
  ended: Promise<Mark | undefined>;
}

/** `written` resolves with undefined if nothing was staged. */
interface Call extends Storing {
  written?: Promise<Written | undefined>;
}

export class Leaving implements Storer {
  readonly #core: Core;
  readonly #source: RelaySource;
  readonly #journal: LeavingJournal;
  /** Keeps the writes in order while a codec encodes. */
  readonly #writes = new Line();
  /** The calls that the engine has not got yet, oldest first. */
  readonly #waiting = new Set<Call>();
  /** For each batch that has had no final event, a function that ends it. Firefox drops those events in the back/forward cache. */
  readonly #unsettled = new Set<() => void>();
  #database: IDBDatabase | undefined;
  #batch: Batch | undefined;
  /** The microtasks since the last call was written. */
  #idleMicrotasks = 0;
  /** The page's latest event. `globalThis.event` is another one if a listener dispatches its own. */
  #event: Event | undefined;
  /** Whether `openBroker` has stored its definitions, which staged messages may need. */
  #isDefined: Promise<boolean> | undefined;

  constructor(core: Core) {
    this.#core = core;
    this.#source = { database: leavingDatabase(core.name), store: OUTBOX_STORE };
    this.#journal = new LeavingJournal(core.name);
  }

  /** Connects at once, and relays what earlier pages have staged after `defining`. Never rejects. */
  open(defining: Promise<void>): Promise<void> {
    return outsideAngular((): Promise<void> => {
      this.#isDefined = defining.then(
        () => true,
        () => false,
      );
      this.#listen("addEventListener");
      return this.#catchUp();
    });
  }

  close(): void {
    this.#listen("removeEventListener");
    const disconnect = (): void => this.#disconnect();
    this.#writes.idle().then(disconnect, disconnect);
  }

  store(call: Call): Promise<Uint8Array> {
    const { line } = this.#core;
    this.#waiting.add(call);
    if (this.#database !== undefined && (isLast(this.#event) || isLast(globalThis.event))) this.#stageWaiting();
    const issue = (): Promise<Uint8Array> => {
      this.#waiting.delete(call);
      return call.written?.then((written) => written?.ids ?? call.issue()) ?? call.issue();
    };
    if (line.isEmpty && call.ready === undefined) return issue();
    return line.run(undefined, issue, call.ready).catch(async (error: unknown): Promise<Uint8Array> => {
      this.#waiting.delete(call);
      return (await call.written)?.ids ?? Promise.reject(error);
    });
  }

  /** Relays after the broker's earlier calls, and before its later ones. `lastKey`: only up to this record. Never rejects. */
  relayInTurn(lastKey: Promise<number> | number = Infinity): Promise<void> {
    const { line } = this.#core;
    const relayed = line.run(lastKey, (last) => this.#pass(last));
    void line.run(undefined, async (): Promise<void> => {}, relayed);
    return relayed;
  }

  /** Earlier calls that still wait, as for the copy of a file, are staged too. They would be lost or overtaken. */
  #stageWaiting(): void {
    const calls = [...this.#waiting].filter(({ signal }) => !signal?.aborted);
    this.#waiting.clear();
    for (const call of calls) {
      const encoded = this.#core.codec && together(call.bodies.map(({ ready }) => ready));
      // After a failure the engine gets the call, and reports the cause if it fails too.
      call.written = this.#writes.run(undefined, () => this.#write(call), encoded).catch((): undefined => undefined);
    }
    const all = Promise.all(calls.map(({ written }) => written));
    void this.relayInTurn(all.then((written) => Math.max(0, ...written.map((one) => one?.lastKey ?? 0))));
  }

  async #write(call: Call): Promise<Written | undefined> {
    const records = recordsOf(call);
    this.#batch ??= this.#begin();
    const batch = this.#batch;
    this.#idleMicrotasks = 0;
    let last: IDBRequest | undefined;
    try {
      for (const record of records) {
        last = batch.store.add(record);
        batch.records.push(record);
      }
    } catch (error) {
      // A call is stored whole or not at all.
      batch.size = Infinity;
      batch.store.transaction.abort();
      throw error;
    }
    // The page does not wait for the bytes of a Blob.
    for (const { size, blobSize } of call.bodies) batch.size += blobSize > 0 ? Infinity : size;
    const stager = await batch.ended;
    if (stager === undefined) return undefined;
    // A request whose event was dropped has no result.
    const ownKey = last ? Number(safely(() => last.result) ?? Infinity) : 0;
    return { ids: idsOf(records), lastKey: stager === "page" ? ownKey : Infinity };
  }

  /** The calls of one listener share a transaction, because Chromium drops those that still wait for their turn when the page has gone. */
  #begin(): Batch {
    // Without a flush, the next listener's transaction can start sooner. The relay's commit is as durable as any other.
    const transaction = (this.#database as IDBDatabase).transaction([OUTBOX_STORE, MARKS], "readwrite", {
      durability: "relaxed",
    });
    const committed = new Promise<boolean>((resolve): void => {
      const settle = (isCommitted: boolean): void => {
        this.#unsettled.delete(settleWithoutEvent);
        resolve(isCommitted);
      };
      const settleWithoutEvent = (): void => settle(transaction.error === null);
      this.#unsettled.add(settleWithoutEvent);
      // After commit(), WebKit completes a transaction whose request has failed.
      transaction.onerror = (): void => settle(false);
      transaction.onabort = (): void => settle(false);
      transaction.oncomplete = (): void => settle(true);
    });
    const store = transaction.objectStore(OUTBOX_STORE);
    const batch: Batch = { store, records: [], size: 0, ended: this.#pause().then(() => this.#end(batch, committed)) };
    return batch;
  }

  /** Resolves when no further call has come, but within this task, because there may be no other. */
  async #pause(): Promise<void> {
    for (this.#idleMicrotasks = 0; this.#idleMicrotasks < MICROTASKS; this.#idleMicrotasks += 1) await undefined;
  }

  async #end({ store: { transaction }, records, size }: Batch, committed: Promise<boolean>): Promise<Mark | undefined> {
    this.#batch = undefined;
    const id = size <= JOURNAL_BYTES ? batchId() : undefined;
    try {
      // It fails if another tab has staged the copy first. It is last, because after commit() Firefox aborts for no other request.
      if (id !== undefined) transaction.objectStore(MARKS).add("page" satisfies Mark, id);
      transaction.commit();
    } catch {
      safely(() => transaction.abort());
    }
    if (id !== undefined) await this.#journal.add(id, records, committed);
    this.#core.hints.staged();
    if (await committed) return "page";
    if (id === undefined) return undefined;
    // The engine gets the calls, unless their copy has been staged already.
    this.#journal.remove(id);
    return (await this.#read(MARKS, (marks) => marks.get(id))) === "journal" ? "journal" : undefined;
  }

  async #pass(lastKey: number): Promise<void> {
    // If that fails, the copies wait for the next pass.
    const hasRecovered =
      this.#database && (await within(TIMEOUT, this.#journal.recover(this.#database)).catch(() => false));
    // After a failure, the engine reports it, tries again, and makes later calls wait.
    await relayOnce(this.#core, this.#source, hasRecovered ? Infinity : lastKey).catch((): void => {});
  }

  /** Connects, because a page that is being left has no time for that, and relays what is there. */
  async #catchUp(): Promise<void> {
    const earlier = [...this.#unsettled];
    // The count waits for those transactions, so they have ended by then.
    const count = this.#read(OUTBOX_STORE, (store) => store.count()).finally((): void => {
      for (const settle of earlier) settle();
    });
    // If the database can't be read now, its records wait for the next page.
    const hasRecords = await within(TIMEOUT, count).then(
      (staged) => Boolean(staged) || !this.#journal.isEmpty,
      () => false,
    );
    if (hasRecords && (await this.#isDefined)) await this.relayInTurn();
  }

  /** undefined: this is a worker, and no page has created the database. */
  async #read<T>(store: string, request: (store: IDBObjectStore) => IDBRequest<T>): Promise<T | undefined> {
    const name = this.#source.database;
    const database =
      this.#database ?? (await (globalThis.document ? openDatabase(name, this.#upgrade, VERSION) : openExisting(name)));
    if (database === undefined) return undefined;
    try {
      openRaw(this.#core);
      if (globalThis.document)
        this.#database ??= Object.assign(database, { onversionchange: this.#disconnect, onclose: this.#disconnect });
      const transaction = database.transaction(store);
      const result = resultOf(request(transaction.objectStore(store)));
      // In WebKit, an open transaction of a page in the back/forward cache would block the store.
      transaction.commit();
      return await result;
    } finally {
      if (database !== this.#database) safely(() => database.close());
    }
  }

  readonly #upgrade = ({ result, transaction }: IDBOpenDBRequest, oldVersion: number): void => {
    // These copies are of a broker that was deleted, as by a worker, which has no localStorage.
    this.#journal.clear();
    try {
      if (oldVersion === 0) result.createObjectStore(OUTBOX_STORE, { autoIncrement: true });
      result.createObjectStore(MARKS);
    } catch {
      // The request then fails. A throw would also be reported as uncaught.
      transaction?.abort();
    }
  };

  readonly #disconnect = (): void => {
    safely(() => this.#database?.close());
    this.#database = undefined;
  };

  #listen(method: "addEventListener" | "removeEventListener"): void {
    if (!globalThis.document) return;
    // In the capture phase, to come before the application's listeners. One for `unload` would keep the page out of the back/forward cache.
    for (const type of ["beforeunload", "pagehide", "pageshow", "visibilitychange", "freeze", "resume"])
      globalThis[method]?.(type, this.#onEvent, true);
    globalThis[method]?.("storage", this.#onStorage);
  }

  /** Another page's copy may become visible only after its hint. */
  readonly #onStorage = (event: Event): void => {
    const { key, newValue } = event as StorageEvent;
    if (newValue !== null && key?.startsWith(this.#journal.prefix)) void this.#catchUp();
  };

  readonly #onEvent = (event: Event): void => {
    this.#event = event;
    const { type } = event;
    // A frozen page could not give way to `deleteBroker`. This listener comes after those of the application.
    if (type === "freeze") document.addEventListener(type, this.#disconnect, { once: true });
    else if (type === "resume" || (type === "visibilitychange" && !document.hidden)) void this.#catchUp();
    // A page can come back while its tab is hidden.
    else if (type === "pageshow" && this.#unsettled.size > 0) void this.#catchUp();
  };
}

function recordsOf(call: Storing): StagedValue[] {
  return call.bodies.map(({ value, packing, size }, index): StagedValue => {
    const record = call.record(value, index);
    const checked = record.pocketBroker.action === "send" ? { isChecked: true } : { format: CHECKED };
    Object.assign(record.pocketBroker, checked, packing !== AS_IS && { packed: { packing, size } });
    return record;
  });
}

/** 16 bytes for each message, as the engine returns them. */
function idsOf(records: readonly StagedValue[]): Uint8Array {
  const digits = records.flatMap(({ pocketBroker }) => pocketBroker.messageId.match(/\w\w/g) ?? []);
  return Uint8Array.from(digits, (pair) => Number.parseInt(pair, 16));
}
