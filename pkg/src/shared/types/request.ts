/** A request as a message's body: what an outbox keeps. Made by `toStoredRequest`, sent by `replay`. */
export interface StoredRequest {
  /** Absolute: http or https. */
  url: string;
  /** "POST", say. */
  method: string;
  /** By lower-case names. */
  headers: Record<string, string>;
  /** The names of the credential headers that were left out. Absent if there were none. */
  omitted?: string[];
  /** The user whom the request's JWT named. The request waits while the option `headers` gives another user's JWT, or no credential. */
  subject?: string;
  /** Of `offline.fetch`, for a request without a `subject`: the last user that its storage had seen. It waits while `headers` gives another user's JWT. */
  presumedSubject?: string;
  /** The user whom the page named in `<meta name="pocket-broker-user">`. With `forms`, the request waits while the site names another. Otherwise only a page that names another does not send it. */
  user?: string;
  /** A later PUT or DELETE to its URL has succeeded, so it is never sent. */
  superseded?: true;
  /** Text as a string; other bytes as an ArrayBuffer, or as a Blob from 1 MiB on. Absent when there is none. */
  body?: Blob | ArrayBuffer | string;
  /** As in `fetch`. Absent for the default, "same-origin". */
  credentials?: RequestCredentials;
  /** As in `fetch`. Absent for the default, "follow". */
  redirect?: RequestRedirect;
  /** As in `fetch`. Absent for the default, the policy of the page. */
  referrerPolicy?: ReferrerPolicy;
  /** As in `fetch`. Absent for "default". */
  cache?: RequestCache;
  /** As in `fetch`. Absent for the default, "cors". With "no-cors", the request has no idempotency key, and an opaque response counts as done. */
  mode?: RequestMode;
  /** As in `fetch`. Absent for the default, the page or worker that sends it. */
  referrer?: string;
  /** As in `fetch`. A 2xx response that does not match fails the request. */
  integrity?: string;
  /** As in `fetch`. */
  priority?: "high" | "low" | "auto";
}
