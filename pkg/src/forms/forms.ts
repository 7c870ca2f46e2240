/**
 * For servers that answer forms with pages, such as Django, Flask, Rails and Laravel.
 *
 * This entry does not import the main one, so its errors are not instances of that `BrokerError` class. Read `error.code`.
 *
 * @packageDocumentation
 */
import type { FormHandling, FormsOptions } from "../types/forms.js";
import { FORMS } from "../util/forms-hook.js";
import { attemptOf, judge, prepare } from "./attempt.js";
import { announceQueued } from "./notes.js";
import { answerQueued, followCachedRedirect } from "./queued.js";
import { adapterFor } from "./settings.js";
import { readSite } from "./site.js";

export { pageUser } from "./page-user.js";
export type { FormHandling, FormsOptions } from "../types/forms.js";

/**
 * Returns options for `createOfflineFetch`. Before each attempt of a queued form, they load the form's page, check its user
 * and take its CSRF token. Whatever the answer is, they keep its words and the form's input for `<pocket-unsent>`.
 *
 * Errors: InvalidArgument.
 */
export function forms(options?: FormsOptions): FormHandling {
  const site = readSite(options);
  globalThis.document?.addEventListener("turbo:before-fetch-response", followCachedRedirect);
  const handling: FormHandling = {
    keepAborted: true,
    async queuedResponse(request, messageId) {
      await announceQueued(request, messageId);
      return answerQueued(site, request, messageId);
    },
    request: (request, message) => prepare(attemptOf(message, { site }), request, message),
    onResponse: (response, message, { signal }) => judge(attemptOf(message, { site }), response, message, signal),
  };
  return Object.assign(handling, { [FORMS]: adapterFor(site) });
}
