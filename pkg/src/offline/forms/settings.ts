// How `forms` changes the settings of the sender that it is given to.
import type { FormsAdapter } from "../fetch/settings.js";
import { KEY_HEADER } from "../http/key.js";
import type { ReplaySettings } from "../http/settings.js";
import { targetOf } from "../http/target.js";
import type { StoredRequest } from "../../shared/types/request.js";
import type { Message } from "../../broker/index.js";
import { isUnsure } from "../util/failures.js";
import { attemptOf } from "./attempt.js";
import { hookFor } from "./hook.js";
import { noteFailure } from "./lost-answers.js";
import { deleteOthersQuotes } from "./quotes.js";
import { receiptStore } from "./receipts.js";
import { isSignIn, type Site } from "./site.js";
import { awaitAnswer, LONGEST_WAIT } from "./slow.js";

/** Milliseconds for the visit before a slow form, and for reading and judging its answer. */
const AROUND_WAIT = 90_000;

const withSender = (site: Site, { isTimeoutGiven, progress, timeout, idempotencyKey }: ReplaySettings): Site => ({
  ...site,
  ...((isTimeoutGiven || progress || timeout > LONGEST_WAIT) && { timeout }),
  addsKey: idempotencyKey !== false,
});

export const adapterFor = (options: Site): FormsAdapter => ({
  forReplay: (settings) => forSender(withSender(options, settings), settings),
  forFetch(settings, name): typeof settings {
    const site = withSender(options, settings);
    const receipts = receiptStore(name, site.user);
    if (globalThis.document && site.user !== undefined) void deleteOthersQuotes(site.user);
    return {
      ...forSender(site, settings, name),
      matches: (url, request) => !isSignIn(site, url, url) && settings.matches(url, request),
      forms: hookFor(site, name, settings, receipts),
    };
  },
});

/** `replay` has no `queue`, and keeps no receipts. */
function forSender<S extends ReplaySettings>(site: Site, settings: S, queue?: string): S {
  // One queue may have the forms of several users.
  const begin = (message: Message<StoredRequest>): void => {
    const user = message.body.user ?? site.user;
    const receipts = queue === undefined ? undefined : receiptStore(queue, user);
    attemptOf(message, { site: user === site.user ? site : { ...site, user }, receipts });
  };
  const callbacks: Partial<ReplaySettings> = {
    request(request, message, tx) {
      begin(message);
      return settings.request?.(request, message, tx);
    },
    onResponse(response, message, tx) {
      begin(message);
      return settings.onResponse?.(response, message, tx);
    },
  };
  const patience: Partial<ReplaySettings> = {
    timeout: LONGEST_WAIT + AROUND_WAIT,
    supervise(call, signal, send): Promise<Response> {
      const own = new AbortController();
      signal.addEventListener("abort", () => own.abort(signal.reason));
      const answer = awaitAnswer(site, targetOf(call).url, call.init, send(own.signal));
      return answer.catch(async (error: unknown): Promise<never> => {
        own.abort();
        if (isUnsure(error)) await noteFailure(new Headers(call.init.headers).get(KEY_HEADER) ?? "");
        throw error;
      });
    },
  };
  return { ...settings, ...callbacks, asksServerForUser: true, ...(site.timeout === undefined && patience) };
}
