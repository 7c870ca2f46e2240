// One pass over a staging store: delete the last batch, read the next, commit it. `src/verbs/relay.rs` explains why that is exactly once.
import { type Core, openRaw, reasonOf } from "../../client/core.js";
import type { RelaySource } from "../../types/outbox.js";
import type { EnqueueOptions } from "../../types/verbs.js";
import { unlessAborted } from "../../util/abort.js";
import { BrokerError } from "../../util/errors.js";
import { afterOf, type Blocked, isAboutBody } from "./batch.js";
import { Commits, type Committed, OUTDATED } from "./commits.js";
import { readFailure } from "./lost.js";
import { cancelsIn, repairsIn } from "./overtaking.js";
import { type Entry, isTooNew, type Position, type Source } from "./source.js";
import { WaitingBodies } from "./waiting-bodies.js";

/** Pages start small, because the size of the bodies is unknown until they are read. */
const FIRST_PAGE = 16;
const MAX_PAGE = 2_048;
/** Each message key is a lane to read and write. More of them in one commit would block the page, and keep other writers waiting. */
const MAX_KEYS = 96;
const PAGE_BYTES = 4 * 1024 * 1024;

/** What a pass has done. */
export interface Passed {
  /** The highest store key that it saw. */
  last: number;
  /** The lowest store key that it left; Infinity if it left none. */
  firstLeft: number;
  blocked: Blocked;
}

/** One pass. Resolves with whether records are left for a full queue, and rejects if any is left for another reason. */
export async function relayOnce(core: Core, names: RelaySource): Promise<boolean> {
  const { blocked } = await new Passes(core, names).run(true);
  for (const error of blocked.values()) if (error !== undefined) throw error;
  return blocked.size > 0;
}

export class Passes {
  readonly #core: Core;
  readonly #lastKey: number;
  readonly #source: Source;
  readonly #commits: Commits;
  readonly #bodies: WaitingBodies;
  /** The end of the last pass that left records, and their queues. While those stay blocked, a pass need not read them all again. */
  #left: { position: Position; queues: string[]; waiting: Entry[] } | undefined;

  /** `lastKey`: the records after this one count as not there yet. */
  constructor(core: Core, names: RelaySource, lastKey = Infinity) {
    this.#core = core;
    this.#lastKey = lastKey;
    this.#commits = new Commits(core, names, ({ name, message, code }): void =>
      openRaw(core).warn("relay", name, message, code),
    );
    this.#source = this.#commits.source;
    this.#bodies = new WaitingBodies(core, names, this.#commits);
  }

  /** Relays up to the end of the store. `retriesBodies`: it also offers the bodies that the broker could not store before. An abort of `signal` lets the running batch finish. */
  async run(retriesBodies: boolean, signal?: AbortSignal): Promise<Passed> {
    try {
      for (let mayRepeat = true; ;) {
        const passed = await this.#fromStart(retriesBodies, signal).catch(
          async (error: unknown): Promise<undefined> => {
            if (error === OUTDATED) return;
            if (readFailure(error) === undefined) throw error;
            if (await this.#source.replaceLost()) return;
            // Once more, because another relay may have replaced the record.
            if (!mayRepeat) throw error;
            mayRepeat = false;
          },
        );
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

  async #fromStart(retriesBodies: boolean, signal: AbortSignal | undefined): Promise<Passed> {
    const blocked: Blocked = new Map();
    /** The records of blocked queues, without their bodies. */
    const waiting: Entry[] = [];
    let position: Position | undefined;
    let [limit, last, hasSkipped] = [FIRST_PAGE, -Infinity, false];
    await this.#commits.deleteRelayed();
    for (;;) {
      signal?.throwIfAborted();
      // The read may wait for the application's upgrade, and connect after the pass has ended.
      const page = await unlessAborted(
        this.#source.read(position, limit, signal).finally(() => signal?.aborted && this.disconnect()),
        signal,
      );
      if (page === undefined) throw OUTDATED;
      const own = page.entries.filter(({ key }) => key <= this.#lastKey);
      const { entries, keys } = batchOf(own);
      const batch = entries.filter((entry) => !this.#bodies.has(entry));
      const relayed = await this.#commit(batch, blocked);
      if (relayed === undefined) {
        // Each record that is moved frees space for the next, and one that can't be moved holds up no other.
        limit = 1;
        continue;
      }
      await this.#commits.deleteRelayed();

      // Some records stay in the store, so the next page starts after this one.
      const left = entries.filter(({ key }) => !relayed.taken.has(key));
      for (const { key, staged } of left)
        if (!this.#bodies.has({ key, staged })) waiting.push({ key, staged: { ...staged, body: undefined } });
      if (left.some(({ staged }) => staged.action === "cancel")) {
        if (!hasSkipped) await this.#commits.commit(cancelsIn(waiting), new Map());
        // There may be room for the others now.
        throw OUTDATED;
      }
      const lastLeft = left.at(-1);
      const anchor = lastLeft === undefined ? position?.anchor : { key: lastLeft.key, id: lastLeft.staged.messageId };
      last = entries.at(-1)?.key ?? position?.after ?? last;
      position = anchor && { after: last, anchor };
      if ((page.isLast || own.length < page.entries.length) && entries.length === own.length) break;
      // Skip the records that the last pass left, if all their queues are still blocked.
      const before = this.#left;
      if (
        position !== undefined &&
        before !== undefined &&
        before.position.after > last &&
        before.queues.every((queue) => blocked.has(queue))
      ) {
        [position, hasSkipped] = [before.position, true];
        for (const entry of before.waiting) if (entry.key > last) waiting.push(entry);
      }
      const growth = Math.min(8, MAX_KEYS / keys, PAGE_BYTES / (relayed.size + 1));
      limit = Math.max(1, Math.min(MAX_PAGE, Math.floor(entries.length * growth)));
    }
    // A queue that is moving needs no help.
    if (waiting[0]?.key === this.#left?.waiting[0]?.key) await this.#relayRepairs(waiting);
    this.#left = position && { position, queues: [...blocked.keys()], waiting };
    // The record of a placeholder may be among those that were left out, and must not count as gone.
    if (this.#lastKey < Infinity && this.#commits.placeholders.length > 0) return { last, firstLeft: 0, blocked };
    const firstBody = await this.#bodies.settle({ retriesBodies, hasSkipped, signal }, blocked);
    return { last, firstLeft: Math.min(firstBody, waiting[0]?.key ?? Infinity), blocked };
  }

  async #relayRepairs(waiting: readonly Entry[]): Promise<void> {
    for (const { key, staged } of await repairsIn(this.#core, waiting)) {
      const entry = await this.#source.get(key, staged.messageId);
      if (entry === undefined || this.#bodies.has(entry)) throw OUTDATED;
      const committed = await this.#commit([entry], new Map());
      if (committed?.taken.has(key) || this.#bodies.has(entry)) throw OUTDATED;
    }
  }

  /** undefined: a body of the batch can't be stored, so its records have to go one at a time. */
  #commit(batch: readonly Entry[], blocked: Blocked): Promise<Committed | undefined> {
    return this.#commits.commit(batch, blocked).catch((error: unknown) => {
      if (!isAboutBody(error)) throw error;
      return batch.length > 1 ? undefined : this.#bodies.add(batch[0] as Entry, error, blocked);
    });
  }
}

/** The start of a page that one commit can take, and its number of message keys. A record of a newer format may be for any queue, so no later one may pass it. */
function batchOf(page: Entry[]): { entries: Entry[]; keys: number } {
  const seen = new Set<unknown>();
  const end = page.findIndex(({ staged }): boolean => {
    const { key } = (staged.options ?? {}) as EnqueueOptions;
    seen.add(key);
    for (const other of afterOf(staged)) seen.add(other.key);
    return isTooNew(staged) || seen.size > MAX_KEYS;
  });
  if (end !== 0) return { entries: end < 0 ? page : page.slice(0, end), keys: Math.min(seen.size, MAX_KEYS) };
  const format = page[0]?.staged.format;
  throw new BrokerError(
    "VersionTooNew",
    `A staged record has format ${format}, which this build does not know. It stays staged for the newer build: reload the page.`,
    { details: { format } },
  );
}
