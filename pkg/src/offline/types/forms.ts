import type { OfflineFetchOptions } from "./fetch.js";

/** Options of `forms`. A relative URL resolves against the form's page. */
export interface FormsOptions {
  /** The URL of the sign-in page. A form that leads there waits for its user. Without this option, a redirect to a path such as /login fails the form. */
  signIn?: string | URL | null | undefined;
  /** A queued form is sent only while its page has this value in `<meta name="pocket-broker-user">`. Default: the value of that tag when the form is queued. */
  user?: string | number | null | undefined;
  /** Where a navigation, a boosted form or Turbo goes when its form is queued. Default: the form's page. */
  afterQueued?: string | URL | null | undefined;
  /**
   * With true, a queued form that gets a 500 is sent again, although the server may have saved it. Set it only if your server knows idempotency keys.
   * Default: false. A write that is neither a form nor from htmx, such as one with JSON, is then still retried if it has an idempotency key.
   */
  retryServerErrors?: boolean | null | undefined;
}

/** What `forms` returns. Spread it into the options of `createOfflineFetch` or `replay`. */
export type FormHandling = Required<
  Pick<OfflineFetchOptions, "request" | "onResponse" | "queuedResponse" | "keepAborted">
>;
