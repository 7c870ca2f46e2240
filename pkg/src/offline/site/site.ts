/**
 * Makes the pages and forms of a server-rendered site work offline.
 *
 * @packageDocumentation
 */
import type { OfflineSiteOptions } from "../types/site.js";
import { start } from "./start.js";

export type { OfflineSiteOptions } from "../types/site.js";

/**
 * Call it once, at the top of a file that every page and the service worker load. In a page, it registers the worker and connects
 * each `<pocket-unsent>`. In the worker, it keeps copies of pages and queues the forms that can't be sent. Elsewhere it only checks its options.
 *
 * It treats queued forms as `forms` does with `retryServerErrors: false`. It is tested with plain forms, htmx 2 and 4, Turbo and jQuery.
 *
 * The meta tag `pocket-broker-user` must be empty while nobody is signed in. With Flask-Login, write `current_user.get_id() or ''`.
 * Serve the script and the .wasm file compressed, with a long `max-age`.
 *
 * Errors: InvalidArgument.
 *
 * @remarks
 * **Forms that are never queued.** Whatever `match` says, these go straight to the server, and fail offline as they do without the package:
 *
 * - A form that is sent to `signIn`. Without that option, one that is sent to a usual sign-in path, such as `/login`, `/sign_in` or `/session/new`.
 * - One whose last path segment, or a value in its query, is `logout`, `logoff`, `signout`, `endsession` or `session`, also spelt as in `sign_out` or
 *   `log-out`. Leave a longer name, such as `/user-logout`, out of `match`.
 * - One with a value in an `<input type="password">`, or in a field with a name such as `new_password1`.
 *
 * **When a copy is shown.** The worker shows a copy if the network fails, the status is 429 or at least 502, or the site has answered no request for five
 * seconds. For a minute after such a silence, it waits only one second for each page. An answer that stalls after its headers is not replaced by a copy.
 * A page without a copy gets the browser's offline error, and a boosted link to it does nothing.
 *
 * A copy answers only the request that it was made for: the same URL with the same query, the same `Vary` headers and, for a fragment, the same `Accept` and
 * the same target of htmx or Turbo. If htmx or Turbo loads only a fragment of a page, list that page in `ahead`. An outdated copy of a fragment that has a form
 * is never shown, because `<pocket-unsent>` can warn only on a whole page. For a whole page, `Vary` does not apply to `Accept`, `User-Agent` and the other
 * headers that differ between a navigation and a visit by htmx or Turbo.
 *
 * **What is copied.** Pages are copied whatever their `Cache-Control`. A URL that redirects has no copy, because it may have changed a record. If it only leads
 * elsewhere, as `/` often does, list it in `ahead`. The pages of `ahead` are copied after a sign-in and once a day, with their scripts, styles and imports, but
 * without `<img>` files and scripts whose URLs are computed. A CDN's files are copied only if `connect-src` allows that CDN. Otherwise they work offline only
 * from the browser's own cache.
 *
 * | Limit | Value |
 * |---|---|
 * | One page or file | 5 MiB |
 * | All copies | 1 000 entries and 100 MiB, and at most a quarter of the quota that the site's other data leaves |
 * | A script or style from another origin, without CORS | Counts as 15 MiB, because browsers pad it |
 * | An image from another origin, without `crossorigin` | Not copied, unless a copied style sheet names it |
 *
 * **When copies are deleted.** At the limit, the worker deletes images first, then the files that count as 15 MiB, then the oldest copies. A copy is deleted once
 * its URL redirects, or answers 403, 404 or 410. All copies, receipts and quotes are deleted at a sign-out, even one that fails, and when the meta tag of a
 * new page names another user or is empty. Unsent forms stay.
 *
 * A sign-out is a link, form or navigation to any origin whose URL has one of the names above, as its last path segment or as the parameter `action`, `do`,
 * `op`, `page` or `task`. `session` counts only if the form deletes it, or the server accepts the form. A page of this site that still names its user does not count.
 *
 * **Requests that your server will see.**
 *
 * - After most pages, the browser checks the worker's script and its imports for an update. Leave them out of a rate limit.
 * - While an answer is late, the worker checks the connection about every two seconds, with a `HEAD` for its own URL.
 * - The worker loads pages to copy them: those in `ahead`, the first page that the user opens, and the pages before and after a sent form.
 * - If a form's CSRF token may be outdated, the worker loads the form's page again before it sends the form, even outside `match`. It renews a token with a usual
 *   name, such as `csrf_token`, `authenticity_token`, `form_token` or `nonce`. Outside `match`, it leaves a script's file upload to the browser, unless the page is a copy.
 * - A queued form usually costs three requests: its page, the form, and the page that it redirects to.
 *
 * **Other limits.**
 *
 * - A server that handles one request at a time seems to be down while it works. Set `wait` if its forms take over five seconds.
 * - XMLHttpRequest gets no upload progress through a worker, so keep file uploads with a progress bar out of `match`.
 * - In Firefox, a long download may break off once the last tab of the site is closed, because the browser then stops the worker.
 * - With `upgrade-insecure-requests` on `http://localhost`, Chromium lets no script follow a redirect. A queued form's row then lacks the page that follows it, and
 *   on a site with users it says that the form may have been saved. Helmet sends that directive by default, so set `"upgrade-insecure-requests": null` in development.
 * - If a Content Security Policy lacks `'wasm-unsafe-eval'`, forms are sent only while a page is open, and users see an error. If its `connect-src` lacks
 *   `'self'`, the site works only online.
 * - With Helmet's defaults, also set `"script-src": ["'self'", "'wasm-unsafe-eval'"]`, and add `<meta name="referrer" content="same-origin">` to your pages.
 *   A plain form without a referrer is not queued, because resending another site's form would defeat your CSRF check.
 * - A plain form is unsure if the connection stalls while it is being sent.
 */
export function offlineSite(options: OfflineSiteOptions): void {
  // Bundlers recognise exactly this form. The path is relative to dist/.
  start(options, "module", () => new URL("../wasm/pocket_broker_bg.wasm", import.meta.url));
}
