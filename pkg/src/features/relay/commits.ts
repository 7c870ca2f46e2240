// A relay's commits from one staging store, and the checkpoint that each of them builds on.
import { type Core, rethrowOf } from "../../client/core.js";
import type { RelaySource } from "../../types/outbox.js";
import type { BrokerError } from "../../util/errors.js";
import { type Blocked, type Checkpoint, NO_CHECKPOINT, readCheckpoint, relayBatch, type Task } from "./batch.js";
import { Source } from "./source.js";

/** Thrown when what a pass has read is no longer true. The pass then starts again. */
export const OUTDATED: unique symbol = /* @__PURE__ */ Symbol("outdated");

/** The store keys of the records that got receipts, and the bytes of the bodies. */
export interface Committed {
  taken: ReadonlySet<number>;
  size: number;
}

export class Commits {
  readonly source: Source;
  readonly #core: Core;
  readonly #name: string;
  #checkpoint: Checkpoint = NO_CHECKPOINT;
  #hasAsked = false;

  constructor(core: Core, names: RelaySource, onForeign: (error: BrokerError) => void) {
    this.#core = core;
    this.#name = JSON.stringify([names.database, names.store]);
    this.source = new Source(names, onForeign);
  }

  get placeholders(): Checkpoint["placeholders"] {
    return this.#checkpoint.placeholders;
  }

  /** Adds to `blocked`, unless it fails. `deleteRelayed` must come before the next commit. */
  async commit(tasks: readonly Task[], blocked: Blocked): Promise<Committed> {
    const found = new Map(blocked);
    const relayed = await relayBatch(this.#core, this.#name, this.#checkpoint, tasks, found, this.source);
    if (relayed !== undefined) this.#adopt(relayed.checkpoint);
    if (relayed === undefined || relayed.isStale) throw OUTDATED;
    for (const [queue, error] of found) blocked.set(queue, error);
    return { taken: new Set(this.#checkpoint.keys), size: relayed.size };
  }

  /** Asks the broker what has become of the placeholders, if there can be any. */
  async refresh(): Promise<void> {
    if (this.placeholders.length === 0 && (this.#hasAsked || this.#checkpoint.revision > 0)) return;
    const { revision } = this.#checkpoint;
    this.#adopt(await readCheckpoint(this.#core, this.#name).catch(rethrowOf(this.#core)));
    this.#hasAsked = true;
    if (this.#checkpoint.revision !== revision && this.placeholders.length > 0) throw OUTDATED;
    await this.deleteRelayed();
  }

  async deleteRelayed(): Promise<void> {
    await this.source.delete(
      this.#checkpoint,
      this.placeholders.map(([id]) => id),
    );
    this.#checkpoint = { ...this.#checkpoint, keys: [] };
  }

  #adopt(checkpoint: Checkpoint): void {
    // With an unchanged revision, the broker has returned receipts whose records are already deleted.
    this.#checkpoint = checkpoint.revision === this.#checkpoint.revision ? { ...checkpoint, keys: [] } : checkpoint;
  }
}
