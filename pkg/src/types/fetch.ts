import type { Broker } from "./broker.js";
import type { ReplayOptions, StoredRequest } from "./http.js";
import type { Live } from "./live.js";
import type { Key, PendingFilter, PendingMessage } from "./pending.js";

/** Options of `createOfflineFetch`. `request`, `onResponse` and `maxServerFailures` apply only to queued requests. */
export interface OfflineFetchOptions
  extends Pick<
    ReplayOptions,
    "headers" | "request" | "onResponse" | "idempotencyKey" | "timeout" | "maxServerFailures" | "fetch"
  > {
  /**
   * The writes that may be queued: the start of their URL, such as "/api/notes", or a function that tests a request.
   * Leave out sign-ins, searches and any request that `headers` makes.
   */
  match: string | ((request: Request) => boolean);
  /** Requests with the same key are sent in call order, and others concurrently. Default: all have the same key. */
  key?(request: Request): Key;
  /** A call without an answer after so many milliseconds resolves as queued. Default: 5 000. The default of `timeout` is never less. */
  wait?: number;
  /**
   * What the caller gets for a queued request, in place of the 202. `isQueued` is true for it, and `request` has its body.
   * If it throws, the request stays queued, and the caller gets the 202.
   */
  queuedResponse?(request: Request, messageId: string): Response | Promise<Response>;
  /** An abort rejects the call, but the request stays stored and is sent. Default: false. */
  keepAborted?: boolean;
  /** The URL of the engine's .wasm file. Default: the package's own copy. */
  wasm?: string | URL;
}

/** A `fetch` whose writes are stored until they arrive. None of its functions needs `this`. */
export interface OfflineFetch {
  /**
   * Resolves with the server's response, or with a 202 that `isQueued` recognises.
   *
   * Errors: those of `fetch`, InvalidArgument, Closed, VersionTooNew; a storage error if earlier requests of its key are unsent.
   */
  fetch: typeof fetch;
  /** The queued requests of all tabs, including failed ones. Without the engine, a large request may lack its body. */
  unsent: Live<PendingMessage<StoredRequest>[]>;
  /**
   * Sends failed and retrying requests now, and resolves with their number. A failed one goes before the waiting requests of its key.
   *
   * Errors: InvalidArgument, LoadFailed, Closed, storage errors.
   */
  retry(filter?: PendingFilter): Promise<number>;
  /**
   * Removes queued requests, except those that are being sent, and resolves with their number. `{}` selects all.
   *
   * Errors: InvalidArgument, LoadFailed, Closed, storage errors.
   */
  cancel(filter: PendingFilter): Promise<number>;
  /**
   * Sends what has not failed now, despite any back-off or `Retry-After`. Resolves with the number of requests that are
   * still stored, in any state and from any tab.
   *
   * Errors: InvalidArgument, Closed, storage errors.
   */
  flush(options?: {
    /** The most milliseconds to wait. Default: 10 000. */
    timeout?: number;
  }): Promise<number>;
  /**
   * Loads the engine, and resolves with the broker that sends the queue "requests". Outcomes are kept for a day.
   *
   * Errors: those of `openBroker`, Closed; NotSupported on a server.
   */
  broker(): Promise<Broker>;
  /** Stops sending from this page and from the service worker. Queued requests stay stored. */
  close(): Promise<void>;
}
