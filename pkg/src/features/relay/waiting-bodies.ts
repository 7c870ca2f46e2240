// Records whose bodies the broker can't store. Each enters its queue as a placeholder, and stays staged until its body can follow.
import type { Core } from "../../client/core.js";
import { remember } from "../../client/placeholders.js";
import type { RelaySource } from "../../types/outbox.js";
import { BrokerError } from "../../util/errors.js";
import { type Blocked, isAboutBody, keyOf } from "./batch.js";
import { type Commits, type Committed, OUTDATED } from "./commits.js";
import type { Entry } from "./source.js";

const GONE =
  "The body of this message was waiting in the staging store, and is no longer there. Stage the message again.";

/** `hasSkipped`: the pass has not read every record. */
interface Pass {
  retriesBodies: boolean;
  hasSkipped: boolean;
  signal: AbortSignal | undefined;
}

export class WaitingBodies {
  readonly #core: Core;
  readonly #names: RelaySource;
  readonly #commits: Commits;
  /** By message id, where a pass has found the record, and why its body was last refused. */
  readonly #found = new Map<string, { key: number; error?: BrokerError | undefined }>();

  constructor(core: Core, names: RelaySource, commits: Commits) {
    this.#core = core;
    this.#names = names;
    this.#commits = commits;
  }

  /** Whether a record has a placeholder. If so, this notes where the record is. */
  has({ key, staged: { messageId } }: Entry): boolean {
    const has = this.#commits.placeholders.some(([id]) => id === messageId);
    if (has) this.#found.set(messageId, { ...this.#found.get(messageId), key });
    return has;
  }

  /** Enqueues the placeholder of a record that was refused with `error`. If the broker can't take even that, the record blocks its queue. */
  async add(entry: Entry, error: BrokerError, blocked: Blocked): Promise<Committed> {
    const { messageId, queue } = entry.staged;
    const cause = error.code === "QuotaExceeded" ? "storage has no room for a second copy" : "it can't be copied";
    const reason = `${error.code}: Its body is still staged, because ${cause}. The relay keeps trying. ${error.message}`;
    const placeholder = { ...this.#names, storeKey: entry.key, messageId, queue, key: keyOf(entry.staged), reason };
    const committed = await this.#commits
      .commit([{ ...entry, placeholder }], blocked)
      .catch((again: unknown): Committed => {
        if (!isAboutBody(again)) throw again;
        return { taken: new Set(), size: 0 };
      });
    if (this.has(entry)) remember(this.#core, placeholder);
    else if (committed.taken.size === 0) blocked.set(queue, error);
    return committed;
  }

  /** At the end of a pass: deletes the bodies that are not needed any more, then offers the others. Adds the queues of those that stay to `blocked`, and returns their lowest store key. */
  async settle({ retriesBodies, hasSkipped, signal }: Pass, blocked: Blocked): Promise<number> {
    const { source } = this.#commits;
    await this.#commits.refresh();
    const { placeholders } = this.#commits;
    for (const id of this.#found.keys()) if (!placeholders.some(([own]) => own === id)) this.#found.delete(id);
    let first = Infinity;
    for (const [messageId, queue, isGone] of [...placeholders].sort(
      (one, other) => Number(other[2]) - Number(one[2]),
    )) {
      signal?.throwIfAborted();
      const found = this.#found.get(messageId);
      if (found?.error === undefined || retriesBodies || isGone) {
        const entry = found && (await source.get(found.key, messageId));
        // A migration may have given it another key.
        if (entry === undefined && (this.#found.delete(messageId) || hasSkipped)) throw OUTDATED;
        if (found === undefined || entry === undefined || isGone) {
          // The delete comes first, because the commit needs room.
          if (entry !== undefined) await source.deleteOne(entry.key, messageId);
          await this.#end(messageId, queue);
          continue;
        }
        found.error = await this.#fill(entry);
        if (!this.has(entry)) continue;
      }
      blocked.set(queue, found.error ?? blocked.get(queue));
      first = Math.min(first, found.key);
    }
    return first;
  }

  /** Returns why the body stays staged, if it does. */
  async #fill(entry: Entry): Promise<BrokerError | undefined> {
    const blocked: Blocked = new Map();
    try {
      await this.#commits.commit([{ ...entry, step: "fill" }], blocked);
    } catch (error) {
      if (isAboutBody(error)) return error;
      throw error;
    }
    await this.#commits.deleteRelayed();
    return blocked.get(entry.staged.queue);
  }

  /** Tells the broker that no body will come. If the placeholder is still there, it moves to the error queue. */
  async #end(messageId: string, queue: string): Promise<void> {
    const staged = { format: 1, messageId, stagedAt: Date.now(), queue, body: undefined, options: undefined };
    const { taken } = await this.#commits.commit(
      [{ key: 0, staged, step: "fill", problem: new BrokerError("StorageCorrupt", GONE) }],
      new Map(),
    );
    if (taken.size === 0) return;
    // There may be room for others now.
    for (const found of this.#found.values()) found.error = undefined;
    throw OUTDATED;
  }
}
