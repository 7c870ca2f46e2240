// `broker.relay`. The relay itself is in the engine: see `src/outbox`.
import { type Core, closedError, openRaw, reasonOf } from "../client/core.js";
import type { Relay, RelaySource } from "../types/outbox.js";
import { unlessAborted } from "../../shared/abort.js";
import { bindMembers } from "../util/bind.js";
import { options, text } from "../../shared/check.js";
import { asyncDispose } from "../../shared/symbols.js";
import { BrokerError, invalid, isBrokerError } from "../../shared/errors.js";
import { OUTBOX_STORE, outboxDatabase } from "../util/staged.js";
import { doneOf } from "../../shared/unheard.js";

/** Checks the argument of `relay`. */
export function relaySource(value: unknown, broker: string): RelaySource {
  if (value === undefined || value === null) return { database: outboxDatabase(broker), store: OUTBOX_STORE };
  const { database, store } = options(value, "source", { database: text, store: text });
  if (database === undefined)
    throw invalid("source.database", "is missing: the name of the application's IndexedDB database");
  if (store === undefined)
    throw invalid("source.store", "is missing: the name of the object store that `stage` writes to");
  if (database === broker)
    throw invalid(
      "source.database",
      "is the broker's own database. Give the broker and the application's database different names",
    );
  return { database, store };
}

/** An error of `prepareBodies` comes back as the cause of the engine's. */
export function rethrowRelayed(core: Core, thrown: unknown): never {
  const error = reasonOf(core, thrown) as BrokerError;
  throw isBrokerError(error.cause) ? error.cause : error;
}

/** Relays the records up to a key. Rejects if one stays staged. Later ones are relayed as if a relay were running. */
export async function relayOnce(core: Core, { database, store }: RelaySource, lastKey = Infinity): Promise<void> {
  openRaw(core).countRelays(database, store, 1);
  await core.raw.relay(database, store, lastKey).catch((error: unknown) => rethrowRelayed(core, error));
}

export class RunningRelay implements Relay {
  readonly done: Promise<void>;
  readonly #core: Core;
  readonly #source: RelaySource;
  /** Its reason is what `idle` rejects with. */
  readonly #ended = new AbortController();

  constructor(core: Core, events: EventTarget, source: RelaySource) {
    this.#core = core;
    this.#source = source;
    const { signal } = this.#ended;
    let close = (): void => {};
    const finished = new Promise<void>((resolve, reject): void => {
      signal.addEventListener("abort", () => resolve());
      close = (): void => {
        reject(closedError(core));
        this.#ended.abort(closedError(core));
      };
    });
    this.done = doneOf(finished, `The relay from the database "${source.database}"`);
    if (core.closed === undefined) {
      events.addEventListener("close", close, { signal });
      core.raw.countRelays(source.database, source.store, 1);
      core.raw.wakeRelay();
    } else close();
    bindMembers(this);
  }

  async idle(): Promise<void> {
    const { signal } = this.#ended;
    signal.throwIfAborted();
    const relayed = openRaw(this.#core).relay(this.#source.database, this.#source.store, Infinity);
    await unlessAborted(
      relayed.catch((error: unknown) => rethrowRelayed(this.#core, error)),
      signal,
    );
  }

  async stop(): Promise<void> {
    if (this.#ended.signal.aborted) return;
    if (this.#core.closed === undefined) this.#core.raw.countRelays(this.#source.database, this.#source.store, -1);
    this.#ended.abort(new BrokerError("Closed", "The relay was stopped."));
  }

  [asyncDispose](): Promise<void> {
    return this.stop();
  }
}
