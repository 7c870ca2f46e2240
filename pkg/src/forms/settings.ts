// How `forms` changes the settings of the sender that it is given to.
import type { FormsAdapter } from "../fetch/settings.js";
import { KEY_HEADER } from "../http/key.js";
import type { ReplaySettings } from "../http/settings.js";
import { targetOf } from "../http/target.js";
import { isUnsure } from "../util/reasons.js";
import { attemptOf } from "./attempt.js";
import { hookFor } from "./hook.js";
import { noteFailure } from "./lost-answers.js";
import { deleteOthersQuotes } from "./quotes.js";
import { type ReceiptStore, receiptStore } from "./receipts.js";
import { isSignIn, type Site } from "./site.js";
import { awaitAnswer, LONGEST_WAIT } from "./slow.js";

/** Milliseconds for the visit before a slow form, and for reading and judging its answer. */
const AROUND_WAIT = 90_000;

const withTimeout = (site: Site, { isTimeoutGiven, progress, timeout }: ReplaySettings): Site =>
  isTimeoutGiven || progress || timeout > LONGEST_WAIT ? { ...site, timeout } : site;

export const adapterFor = (options: Site): FormsAdapter => ({
  forReplay: (settings) => forSender(withTimeout(options, settings), settings),
  forFetch(settings, name): typeof settings {
    const site = withTimeout(options, settings);
    const receipts = receiptStore(name, site.user);
    if (globalThis.document && site.user !== undefined) void deleteOthersQuotes(site.user);
    return {
      ...forSender(site, settings, receipts),
      matches: (url, request) => !isSignIn(site, url, url) && settings.matches(url, request),
      forms: hookFor(site, name, settings, receipts),
    };
  },
});

function forSender<S extends ReplaySettings>(site: Site, settings: S, receipts?: ReceiptStore): S {
  const callbacks: Partial<ReplaySettings> = {
    request(request, message, tx) {
      attemptOf(message, { site, receipts });
      return settings.request?.(request, message, tx);
    },
    onResponse(response, message, tx) {
      attemptOf(message, { site, receipts });
      return settings.onResponse?.(response, message, tx);
    },
  };
  const patience: Partial<ReplaySettings> = {
    timeout: LONGEST_WAIT + AROUND_WAIT,
    supervise(call, signal, send): Promise<Response> {
      const own = new AbortController();
      signal.addEventListener("abort", () => own.abort(signal.reason));
      const answer = awaitAnswer(site, targetOf(call).url, call.init.body, send(own.signal));
      return answer.catch(async (error: unknown): Promise<never> => {
        own.abort();
        if (isUnsure(error)) await noteFailure(new Headers(call.init.headers).get(KEY_HEADER) ?? "");
        throw error;
      });
    },
  };
  return { ...settings, ...callbacks, ...(site.timeout === undefined && patience) };
}
