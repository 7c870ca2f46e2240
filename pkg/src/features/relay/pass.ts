// One pass over a staging store: delete the last batch, read the next, commit it. `src/verbs/relay.rs` explains why that is exactly once.
import { type Core, openRaw, reasonOf } from "../../client/core.js";
import type { RelaySource } from "../../types/outbox.js";
import type { EnqueueOptions } from "../../types/verbs.js";
import { unlessAborted } from "../../util/abort.js";
import { BrokerError, isBrokerError } from "../../util/errors.js";
import { FORMAT } from "../../util/staged.js";
import { afterOf, type Blocked, type Checkpoint, relayBatch } from "./batch.js";
import { readFailure } from "./lost.js";
import { type Entry, type Position, type Receipts, Source } from "./source.js";

/** Pages start small, because the size of the bodies is unknown until they are read. */
const FIRST_PAGE = 16;
const MAX_PAGE = 2_048;
/** Each message key is a lane to read and write. More of them in one commit would block the page, and keep other writers waiting. */
const MAX_KEYS = 64;
const PAGE_BYTES = 4 * 1024 * 1024;

const NO_RECEIPTS: Receipts = { keys: [], ids: new Uint8Array() };

/** What a pass has done. */
export interface Passed {
  /** The highest store key that it saw. */
  last: number;
  /** The lowest store key that it left; Infinity if it left none. */
  firstLeft: number;
  blocked: Blocked;
}

export class Passes {
  readonly #core: Core;
  readonly #name: string;
  readonly #source: Source;
  #checkpoint: Checkpoint = { revision: 0, ...NO_RECEIPTS };
  /** The end of the last pass that left records, and their queues. While those stay blocked, a pass need not read them all again. */
  #left: { position: Position; queues: string[] } | undefined;

  constructor(core: Core, names: RelaySource) {
    this.#core = core;
    this.#name = JSON.stringify([names.database, names.store]);
    this.#source = new Source(names, ({ name, message, code }): void => openRaw(core).warn("relay", name, message, code));
  }

  /** Relays up to the end of the store. An abort of `signal` lets the running batch finish. */
  async run(signal?: AbortSignal): Promise<Passed> {
    try {
      for (let mayRepeat = true; ;) {
        const passed = await this.#fromStart(signal).catch(async (error: unknown): Promise<undefined> => {
          if (readFailure(error) === undefined) throw error;
          if (await this.#source.replaceLost()) return;
          // Once more, because another relay may have replaced the record.
          if (!mayRepeat) throw error;
          mayRepeat = false;
        });
        if (passed !== undefined) {
          this.#source.trust();
          return passed;
        }
        this.#left = undefined;
      }
    } catch (error) {
      throw reasonOf(this.#core, error);
    } finally {
      this.disconnect();
    }
  }

  /** Closes the connection to the application's database. A frozen page could not answer an upgrade. */
  disconnect(): void {
    this.#source.disconnect();
  }

  /** undefined: what it knew was outdated, so it has to start again. */
  async #fromStart(signal: AbortSignal | undefined): Promise<Passed | undefined> {
    let blocked: Blocked = new Map();
    let position: Position | undefined;
    let [limit, last, firstLeft] = [FIRST_PAGE, -Infinity, Infinity];
    await this.#deleteRelayed();
    for (;;) {
      signal?.throwIfAborted();
      // The read may wait for the application's upgrade, and connect after the pass has ended.
      const page = await unlessAborted(this.#source.read(position, limit, signal).finally(() => signal?.aborted && this.disconnect()), signal);
      if (page === undefined) return undefined;
      const { entries, keys } = batchOf(page.entries);
      const blockedBefore = new Map(blocked);
      const relayed = await relayBatch(this.#core, this.#name, this.#checkpoint, entries, blocked).catch((error: unknown) => {
        // Each record that is moved frees space for the next.
        if (isBrokerError(error, "QuotaExceeded") && entries.length > 1) return null;
        throw error;
      });
      if (relayed === undefined) return undefined;
      if (relayed === null) {
        // A later record of the batch must not hold up an earlier one.
        blocked = blockedBefore;
        limit = 1;
        continue;
      }
      // With an unchanged revision, the broker has returned receipts whose records are already deleted.
      const isNew = relayed.checkpoint.revision !== this.#checkpoint.revision;
      if (isNew) this.#checkpoint = relayed.checkpoint;
      if (relayed.isStale) return undefined;
      const taken = new Set(this.#checkpoint.keys);
      await this.#deleteRelayed();

      // Records of blocked queues stay in the store, so the next page starts after this one.
      const left = entries.filter(({ key }) => !taken.has(key));
      const lastLeft = left.at(-1);
      const anchor = lastLeft === undefined ? position?.anchor : { key: lastLeft.key, id: lastLeft.staged.messageId };
      [last, firstLeft] = [entries.at(-1)?.key ?? position?.after ?? last, Math.min(firstLeft, left[0]?.key ?? Infinity)];
      position = anchor && { after: last, anchor };
      if (page.isLast && entries.length === page.entries.length) break;
      // Skip the records that the last pass left, if all their queues are still blocked.
      const before = this.#left;
      if (position !== undefined && before !== undefined && before.position.after > last && before.queues.every((queue) => blocked.has(queue))) position = before.position;
      const growth = Math.min(8, MAX_KEYS / keys, PAGE_BYTES / (relayed.size + 1));
      limit = Math.max(1, Math.min(MAX_PAGE, Math.floor(entries.length * growth)));
    }
    this.#left = position && { position, queues: [...blocked.keys()] };
    return { last, firstLeft, blocked };
  }

  async #deleteRelayed(): Promise<void> {
    await this.#source.delete(this.#checkpoint);
    this.#checkpoint = { ...this.#checkpoint, ...NO_RECEIPTS };
  }
}

/** The start of a page that one commit can take, and its number of message keys. A record of a newer format may be for any queue, so no later one may pass it. */
function batchOf(page: Entry[]): { entries: Entry[]; keys: number } {
  const seen = new Set<unknown>();
  const end = page.findIndex(({ staged }): boolean => {
    const { key } = (staged.options ?? {}) as EnqueueOptions;
    seen.add(key);
    for (const other of afterOf(staged)) seen.add(other.key);
    return staged.format > FORMAT || seen.size > MAX_KEYS;
  });
  if (end !== 0) return { entries: end < 0 ? page : page.slice(0, end), keys: Math.min(seen.size, MAX_KEYS) };
  const format = page[0]?.staged.format;
  throw new BrokerError("VersionTooNew", `A staged record has format ${format}, which this build does not know. It stays staged for the newer build: reload the page.`, { details: { format } });
}
