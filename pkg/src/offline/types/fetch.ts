import type { Broker, Key, Live, PendingFilter, PendingMessage } from "../../broker/index.js";
import type { ReplayOptions } from "./http.js";
import type { StoredRequest } from "../../shared/types/request.js";

/**
 * Options of `createOfflineFetch`. `request`, `onResponse` and `maxServerFailures` apply only to queued requests, and the others to every attempt.
 *
 * A credential header, such as `Authorization`, `X-Auth-Token` or `X-Api-Key`, is never stored. A matching call with one rejects with InvalidArgument unless
 * you set `headers`. If that returns no such header, the console warns.
 *
 * A queued write waits for the user in its JWT's claim `sub`, `user_id`, `userId` or `id`. If the call has no JWT, `headers` is asked for one at the call.
 * If that throws, or has not answered when the page closes, the write's user stays unknown.
 *
 * A write from a page with `<meta name="pocket-broker-user">` is not sent by a page whose tag names another user.
 *
 * The origin of a string `match` counts as one of `origins`.
 * The option `fetch` is called with `(url, init)`.
 */
export interface OfflineFetchOptions
  extends Pick<
    ReplayOptions,
    "headers" | "origins" | "request" | "onResponse" | "idempotencyKey" | "timeout" | "maxServerFailures" | "fetch"
  > {
  /**
   * The writes that may be queued: the start of their URL, such as "/api/notes", or a function that tests a request.
   * Begin a relative URL with "/", and use a function for a pattern such as "/notes/:id".
   * Leave out sign-ins, searches and any request that `headers` makes.
   */
  match: string | ((request: Request) => boolean);
  /**
   * Requests with the same key are sent in call order, and others concurrently. It can't be async. Default: all have the same key.
   * While a key has another user's requests, new ones get the key with "@" and their own user appended, so that they do not wait.
   */
  key?(request: Request): Key;
  /**
   * A call without an answer after so many milliseconds resolves as queued, and its attempt goes on until `timeout`.
   * Default: 5 000. The default of `timeout` is never less.
   */
  wait?: number;
  /**
   * What the caller gets for a queued request, in place of the 202. `isQueued` is true for it, and `request` has its body.
   * If it throws, the request stays queued, and the caller gets the 202.
   */
  queuedResponse?(request: Request, messageId: string): Response | Promise<Response>;
  /** An abort rejects the call, but the request stays stored and is sent. Default: false. */
  keepAborted?: boolean;
  /**
   * Stores and queues a write although a field of its JSON or form body has a password. Default: false, and such a write is sent at once,
   * even ahead of queued ones, which it may supersede, or rejects as with plain `fetch`. A field counts if it has a value, and a name that ends in "password", "passwd",
   * "passphrase" or "pwd", which a digit, "new", "old", "first", "repeat" or "confirm…" may follow.
   */
  storePasswords?: boolean;
  /** The URL of the engine's .wasm file. Default: the package's own copy. If you set it, also call `init(url)` before `deleteBroker`. */
  wasm?: string | URL;
}

/** A `fetch` whose writes are stored until they arrive. None of its functions needs `this`. */
export interface OfflineFetch {
  /**
   * Resolves with the server's response, or with a 202 that `isQueued` recognises. The body of that 202 is
   * `{ "queued": true, "messageId": "…" }`, and its header `Pocket-Broker-Queued` has the same id.
   *
   * A queued request keeps its `fetch` options, with these differences from plain `fetch`:
   *
   * | Case | Difference |
   * |---|---|
   * | Headers | `Idempotency-Key` is added, and credentials are not stored. A service worker sends no client hints |
   * | A redirect to a site without CORS | The call resolves as queued, and the request fails later |
   * | `mode: "no-cors"` | There is no idempotency key, and any answer from another origin counts as saved |
   * | `keepalive`, `signal` | They apply only to the attempt that the call itself makes |
   * | A stream as the body | It is read to its end before sending. If that takes over half a second, later writes go first |
   * | `integrity` | On plain HTTP and in a service worker, the request is never queued, because only the browser can check the hash there |
   * | `priority` inside a `Request` | It is lost, because scripts can't read it |
   *
   * A call makes its attempt even while a request with another key waits for `Retry-After`. If the call is itself queued with
   * `Retry-After`, all queued requests to its origin wait.
   *
   * A page that is closing stores a `keepalive` write without sending it if the write has no idempotency key, if an earlier request of
   * its key is unanswered, or if `headers` has to wait for something. A write that it can't store at once, such as one with a file, is sent
   * instead. That write is lost if its key has queued requests, or if it has more than the 64 KiB that browsers allow with `keepalive`.
   * A closing page stores in localStorage, and a slow device may end the page before it has stored megabytes.
   *
   * After `deleteBroker`, this is plain `fetch` until any tab calls `createOfflineFetch` with the name again.
   *
   * Errors: those of `fetch`, InvalidArgument, Closed, VersionTooNew; a storage error if earlier requests of its key are unsent.
   */
  fetch: typeof fetch;
  /**
   * The queued requests of all tabs, including failed ones. Until the engine has loaded, a request that an earlier visit has left in the
   * engine's database is listed without its body if that has at least 65 536 characters or 8 KiB of binary data.
   *
   * A key's rows are in call order, except for one that was retried after it failed. A request whose server is down has the state "ready".
   */
  unsent: Live<PendingMessage<StoredRequest>[]>;
  /**
   * Sends failed and retrying requests now, and resolves with their number. A failed one goes before the waiting requests of its key.
   * One that is superseded is not sent or counted. With `messageId`, a write whose user is only presumed is sent as the last user that was seen.
   *
   * Errors: InvalidArgument, LoadFailed, Closed, storage errors.
   */
  retry(filter?: PendingFilter): Promise<number>;
  /**
   * Removes queued requests, and resolves with their number. `{}` selects all. One that is being sent is not counted: that attempt may succeed,
   * but there is no other.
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
   * Loads the engine, and resolves with the broker that sends the queue "requests". For a day, `broker.outcome("requests", messageId)`
   * gives the response to a queued request.
   *
   * Without this call, the page retries queued requests itself, after waits that double from 1 to 10 s. It downloads the engine when:
   *
   * - Two retries of a request have not succeeded, or the server asks for a pause of over 10 s.
   * - A request has failed for good. `retry` and `cancel` do not wait for that download.
   * - An earlier visit has left requests in the engine's database.
   * - A request is queued, and the app uses `forms`, CapacitorHttp, or the option `request` or `onResponse`. With these, only the
   *   engine retries, except that forms are also sent if it can't start.
   *
   * For a status that is retried for an hour, such as 403, the hour starts again when the engine takes over.
   *
   * A failed download is retried. It resumes from the cache "pocket-broker:download" if the page's own origin serves the file and
   * supports `Range`. Meanwhile, writes are still stored, and their `lastError` says why they wait. `retry` rejects with LoadFailed for a
   * request that needs the engine, and so does `cancel` for one that an earlier visit has left in the engine's database.
   *
   * Errors: those of `openBroker`, Closed; NotSupported on a server.
   */
  broker(): Promise<Broker>;
  /**
   * Stops sending from this page. The service worker neither stores nor sends under this name until a page uses the name again.
   * Queued requests stay stored.
   */
  close(): Promise<void>;
}
