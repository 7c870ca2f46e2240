// How `pocket-broker/fetch` reaches a broker, and how `handleSync` reaches that entry: by symbols, because they are bundled apart.
import type { ReplayResult } from "../../offline/types/http.js";
import type { PendingMessage, Reason } from "../types/pending.js";
import type { Staged } from "./staged.js";

/** The database of `createOfflineFetch`. */
export const fetchDatabase = (broker: string): string => `pocket-broker:fetch:${broker}`;

/** How the keys of its items in localStorage begin. */
export const journalPrefix = (broker: string): string => fetchDatabase(JSON.stringify(broker));

/** The default tag of `sync` events. */
export const SYNC_TAG = "pocket-broker";

/**
 * Only a failed event is repeated, and until then Chromium ignores its tag, for 5 or 15 minutes. So a page also registers this tag if the
 * first one is taken. Its event never fails, and leaves the retries to the first.
 */
export const newWorkTag = (tag: string): string => `${tag}:new`;

/** The last batch that a broker has taken from the entry's database. */
export interface LastBatch {
  readonly revision: number;
  readonly ids: readonly string[];
}

/** How a request has ended that the engine never had. Without a result, it was cancelled. */
export interface EarlyOutcome {
  id: string;
  key: string | null;
  result?: ReplayResult;
  mayBeApplied?: boolean;
}

/** A request for the broker. With `failure`, it has failed for good, and goes to the error queue. */
export interface Offer {
  key: number;
  staged: Staged;
  failure?: { message: string; reason: Reason };
}

/** What the entry needs of a broker beyond its public API. */
export interface FetchHook {
  lastBatch(): Promise<LastBatch>;
  /** Enqueues the entries, unless another batch has come since `revision`. Resolves with the last batch in both cases. */
  relay(revision: number, entries: Offer[]): Promise<LastBatch>;
  /** Stores a `Retry-After` pause, which ends at `until` in epoch milliseconds. */
  pause(queue: string, origin: string, until: number): Promise<void>;
  recordOutcome(queue: string, outcome: EarlyOutcome): Promise<void>;
  /** A function that lists the pending messages as of one commit, and reads only what has changed since its last call. */
  pendingReader<B>(queue: string): () => Promise<PendingMessage<B>[]>;
}

/** The key of the `FetchHook` on every broker. */
export const FETCH: unique symbol = /* @__PURE__ */ Symbol.for("pocket-broker.fetch");

/** Sends the entry's backlog until the signal aborts, and resolves with the number of requests that could still go. */
export type SendBacklog = (signal: AbortSignal, endsWaits: boolean) => Promise<number>;

/** The key of `SendBacklog` on a broker that the entry has opened. */
export const SEND_BACKLOG: unique symbol = /* @__PURE__ */ Symbol.for("pocket-broker.send-backlog");

/** `handleSync` puts a function under this key on such a broker. It says whether the application's `open` still gives that broker. */
export const IS_CURRENT: unique symbol = /* @__PURE__ */ Symbol.for("pocket-broker.is-current");

/** The global under which `handleSync` provides the entry's engine, because a service worker can't call `import()`. */
export const WORKER_ENGINE: unique symbol = /* @__PURE__ */ Symbol.for("pocket-broker.fetch-engine");
