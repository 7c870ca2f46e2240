/**
 * For servers that answer forms with pages, such as Django, Flask, Rails and Laravel.
 *
 * This entry does not import the main one, so its errors are not instances of that `BrokerError` class. Read `error.code`.
 *
 * @packageDocumentation
 */
import type { FormHandling, FormsOptions } from "../types/forms.js";
import { attemptOf, judge, prepare } from "./attempt.js";
import { announceQueued } from "./notes.js";
import { answerQueued, followWithTurbo } from "./queued.js";
import { adapterFor } from "./settings.js";
import { readSite } from "./site.js";
import { withOfflineHooks } from "../hooks.js";

export { pageUser } from "./page-user.js";
export type { FormHandling, FormsOptions } from "../types/forms.js";

/**
 * Returns options for `createOfflineFetch`. Before each attempt of a queued form, they load the form's page, check its user
 * and take its CSRF token. Whatever the answer is, they keep its words and the form's input for `<pocket-unsent>`.
 *
 * The options are `request`, `onResponse`, `queuedResponse` and `keepAborted`, so do not set those yourself. A POST to `signIn` is never stored.
 * `replay(forms(…))` works too, but keeps no receipts. With `replay`, create each `Request` with `referrer: location.href`, which names the form's page.
 *
 * Errors: InvalidArgument.
 *
 * @remarks
 * **The check before an attempt.** Under a service worker, the request for the form's page has a random parameter `_` to bypass caches. Waiting forms from
 * one page share that request, while each answer names the same user and the token is known to be current.
 *
 * - The form waits for its user if the page redirects to `signIn` or another site, answers 401, or lacks `user` in its meta tag.
 * - If the page or the form is redirected to `signIn` although your pages show that `user` is signed in, the user lacks a permission. The form is then
 *   refused, and later forms are sent.
 * - If the page answers with an error such as 404, `afterQueued` or `/` is read instead. With the option `user`, the form fails if its page answers 404
 *   or 410 and neither page has the user's meta tag.
 * - If the page has no token, `afterQueued` or `/` is loaded too. Only as a last resort is the form's `action` loaded with a GET.
 *
 * **Refused forms.** A form is refused by a status such as 400 or 422, by SvelteKit's failure, or, without a redirect, by the same form with a new error inside
 * it. An error is text whose class or id has a word such as `error` or `invalid`. Laravel is asked for JSON, so that it answers 422. A 403 or 419 is
 * retried once, or for an hour with `retryServerErrors: true`. If the form's page is gone, the first one refuses the form. Statuses that are not named
 * here mean what they mean for `replay`.
 *
 * **Unsure forms.** A form fails with `mayBeApplied` when its answer could mean either success or refusal:
 *
 * - The answer is the same form without a new error, or a download.
 * - The answer is an HTML fragment that shows an error without the form, or that has the form's text fields again. But if the fragment has the new record and an
 *   empty form, the form counts as sent.
 * - The server redirects to an error page, or from a delete form to that form's own URL.
 * - The server redirects to the form's `action` with a slash added, and shows the form there. Give the `action` that slash.
 * - The server redirects to a sign-in page, and the option `signIn` is not set.
 * - The server redirects to a home page with the sign-in form, which does not name the form's user although they are signed in. If it names them, the form is sent.
 *   `signIn` counts as a home page if it is `afterQueued` or a folder above the form's page, such as `/`, and the redirect's query does not name the form.
 * - The server redirects a POST to a URL that answers 202 or 204.
 * - The server redirects back to the form and shows an error or the submitted values, but they are gone when the page is loaded again.
 * - The server redirects to another page that has the form, its values and an error.
 * - Without `retryServerErrors: true`, the status is 500, or a 502, 504 or 524 arrives after more than 20 s on a working connection.
 * - An answer without a redirect is cut off, asks for a password, or is HTML of over 2 MiB or 1 024 nested elements.
 * - The form's receipt can't be stored.
 * - A plain form's redirect arrives after `wait`, on a Laravel site or a site with a sign-in. The browser hides its target, so raise `wait` for a slow server.
 *
 * **Slow servers.** A form is unsure after five minutes without an answer. Meanwhile the connection is checked with HEAD requests without cookies, to the service
 * worker's script or `/`. If the connection fails, the form is sent again. If you set `timeout`, the form is sent again after that time, without these checks.
 * If the page is left during an attempt, the form is sent again too, unless a service worker has an offline fetch with the same options and notes the answer.
 *
 * **Quotes and receipts.** Each result quotes the text that is new in the server's answer, with errors and alerts first, up to 5 000 characters. If nothing is
 * new, it quotes the page's main text. A failed row of `offline.unsent` has the quote in `headers.HttpBody`. A form that was sent leaves a receipt, which has
 * the quote and the form's fields, without passwords and tokens. Each user keeps the newest 500 receipts, and their files for a day.
 *
 * A page that creates its offline fetch with another `user`, or with `""`, deletes the quotes and receipts of all other users. The input of their unsent forms
 * stays on disk. With the option `user` or `signIn`, the outcome of a form has no HTML page.
 *
 * **Without the engine.** If the engine is slow to download, or a Content Security Policy forbids it, queued forms are sent by the same rules while a page is
 * open. If the cause is not the connection, the console and `<pocket-unsent>` name it. A form that an engine had taken earlier then becomes unsure, so that
 * later forms are sent. Its user can open it with Fix, but Retry and Discard need the engine.
 *
 * **Tested servers.** Django 5.2, Flask-WTF 1.3, Rails 6.1, Laravel 8, SvelteKit 3 and Express 5. Without `Accept: text/html`, SvelteKit answers an online
 * submission with JSON such as `{"type":"redirect"}`, so read its `type`.
 */
export function forms(options?: FormsOptions): FormHandling {
  const site = readSite(options);
  globalThis.document?.addEventListener("turbo:before-fetch-response", followWithTurbo);
  const handling: FormHandling = {
    keepAborted: true,
    async queuedResponse(request, messageId) {
      await announceQueued(request, messageId);
      return answerQueued(site, request, messageId);
    },
    request: (request, message) => prepare(attemptOf(message, { site }), request, message),
    onResponse: (response, message, { signal }) => judge(attemptOf(message, { site }), response, message, signal),
  };
  return withOfflineHooks(handling, { adapter: adapterFor(site) });
}
