// What the entry and its engine know of each other. The engine is bundled apart, and loads only when a request needs it.
import type { Broker, PendingFilter, PendingMessage } from "../../broker/index.js";
import type { StoredRequest } from "../../shared/types/request.js";
import type { Listed, RequestRecord } from "./record.js";
import type { Settings } from "./settings.js";
import type { RequestStore } from "./store.js";

export const QUEUE = "requests";

export type Row = PendingMessage<StoredRequest>;

/** `record` is from before the attempt. Resolves with the changes to it. */
export type AttemptForm = (
  settings: Settings,
  record: RequestRecord,
  request: StoredRequest,
  signal: AbortSignal,
) => Promise<Partial<RequestRecord>>;

/** The state of one offline fetch. */
export interface Host {
  /** The package's version. The rest of this interface may differ between versions. */
  readonly version: string;
  readonly name: string;
  /** The latest. Creating the same name again replaces them. */
  readonly settings: Settings;
  readonly store: RequestStore;
  readonly closed: AbortSignal;
  /** From then on, the store's cache has the records of earlier visits. Never rejects. */
  readonly firstRead: Promise<unknown>;
  /** Aborts at `pagehide`. A page that returns from the back/forward cache gets a new one. */
  readonly left: AbortSignal;
  /** `isUsed`: the application reads the list, and so learns of failed requests. */
  readonly unsent: { readonly isUsed: boolean };
  /** Set if the engine's script has loaded, but the engine has not started. It makes an early attempt of a form. */
  attemptForm?: AttemptForm | undefined;
  /** Reads what has changed, and acts on it. Never rejects. */
  readonly refresh: () => Promise<void>;
  /** The same, but with a long list it may wait for more changes. */
  readonly refreshSoon: () => void;
  /** A caller is about to get "queued". `record` has the whole request. */
  queued(record: RequestRecord): void;
  /** Asks for an event for `handleSync`. Where the browser refuses, open pages do the work. */
  requestSync(): void;
  /** Ends the engine's waits, sends until nothing more can go or the signal aborts, and returns the records that are left. */
  sendAll(signal: AbortSignal, keepsPauses?: boolean): Promise<Listed[]>;
}

export interface Engine {
  readonly broker: Broker;
  /** Moves queued requests, and the outcomes of early attempts, into the broker. */
  handOver(): Promise<void>;
  /** Returns the pending messages, and updates the relayed ones of `records` from them. */
  reconcile(records: Listed[]): Promise<Row[]>;
  /** Why a request could not be moved, if so. */
  problemOf(id: string): string | undefined;
  /** Whether a request of this key could not be moved. The later ones are then not offered. */
  hasRefused(key: string | null): boolean;
  /** Waits until this page has nothing to send, and returns whether that is so for every tab. */
  idle(): Promise<boolean>;
  /** Makes the waiting requests go now. `keepsPauses`: not those for which a server has asked to wait. */
  endWaits(signal: AbortSignal, keepsPauses?: boolean): Promise<void>;
  retry(filter: PendingFilter): Promise<number>;
  /** `hasRemoved`: the same call has removed queued requests. */
  cancel(filter: PendingFilter, hasRemoved: boolean): Promise<number>;
}

/** `wasm`: the URL of the package's own file, if the engine's script can't know it. */
export type OpenEngine = (host: Host, wasm?: string | URL) => Promise<Engine>;
