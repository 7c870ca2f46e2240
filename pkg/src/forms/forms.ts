/**
 * For servers that answer forms with pages, such as Django, Flask, Rails and Laravel.
 *
 * This entry does not import the main one, so its errors are not instances of that `BrokerError` class. Read `error.code`.
 *
 * @packageDocumentation
 */
import { decideForm, PAGE_TIMEOUT } from "./answer.js";
import { hookFor } from "./hook.js";
import { answerQueued, followCachedRedirect } from "./queued.js";
import { hasReceipt } from "./receipts.js";
import { readSite } from "./site.js";
import { submissionOf } from "./submission.js";
import { withTokens } from "./tokens.js";
import { type Visit, visit } from "./visit.js";
import type { FormHandling, FormsOptions } from "../types/forms.js";
import { DECISION, FORMS } from "../util/forms-hook.js";
import { within } from "../util/waiting.js";

export { pageUser } from "./page-user.js";
export type { FormHandling, FormsOptions } from "../types/forms.js";

/**
 * Returns options for `createOfflineFetch`. Before each attempt of a queued form, they load the form's page, check its user
 * and take its CSRF token. A redirect then counts as saved, and the same form again as refused.
 *
 * Errors: InvalidArgument.
 */
export function forms(options?: FormsOptions): FormHandling {
  const site = readSite(options);
  globalThis.document?.addEventListener("turbo:before-fetch-response", followCachedRedirect);
  /** By the message of an attempt. */
  const visits = new WeakMap<object, Visit>();
  const handling: FormHandling = {
    keepAborted: true,
    queuedResponse: (request, messageId) => answerQueued(site, request, messageId),
    async request(request, message) {
      // A sender that saw the answer has judged it better than the worker could.
      const kind = message.reason?.kind;
      const wasJudged = "HttpStatus" in message.headers || kind === "answered" || kind === "portal";
      if (!wasJudged && (await hasReceipt(request))) return "done";
      const sent = await submissionOf(message.body);
      const before = await visit(site, sent, request.signal);
      visits.set(message, before);
      return withTokens(request, sent, before.html);
    },
    async onResponse(response, message, { signal }) {
      const sent = await submissionOf(message.body);
      const revisit = (): Promise<Visit | undefined> =>
        within(PAGE_TIMEOUT, visit(site, sent, signal)).catch(() => undefined);
      const decision = await decideForm(response, { site, sent, before: visits.get(message), revisit });
      Reflect.set(response, DECISION, decision);
      return decision?.verdict;
    },
  };
  return Object.assign(handling, { [FORMS]: hookFor(site) });
}
