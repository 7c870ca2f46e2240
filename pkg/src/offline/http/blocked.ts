// A browser reports an answer that it blocks, such as a redirect to a site without CORS, as a network error.
// The request would then be applied again at every retry, so a repeat that fails finds out which of the two it is.
import type { Reason } from "../../broker/index.js";
import { safely } from "../../shared/errors.js";
import { withReason } from "../util/failures.js";
import { isOffline } from "../../shared/retry-later.js";
import { within } from "../../shared/waiting.js";
import { Unanswered } from "./send.js";
import { headersToSend, type RequestSettings } from "./settings.js";
import { type Call, isCrossOrigin, targetOf } from "./target.js";

const MAY_BE_APPLIED = "The request may have been applied. The browser's console has the details.";

/** Sends a request. `check` sees its answer first, and may throw. */
export type Exchange<T> = (call: Call, check?: (response: Response) => void) => Promise<T>;

/** After an answer, one network error is no sign that answers are blocked. */
export const mayBeBlocked = (mayBeApplied: boolean, last: Reason | undefined): boolean =>
  mayBeApplied && last?.status === undefined;

/**
 * After a network error, sends the request again at once, in case only a connection was cut. After a second error, sends it in a form
 * whose answer is not blocked, and throws with the reason "unsure" if that has helped. No request follows one that was seen to be answered.
 */
export async function unlessBlocked<T>(call: Call, settings: RequestSettings, exchange: Exchange<T>): Promise<T> {
  const lenient = lenientForm(call);
  if (lenient === undefined) return exchange(call);
  const browser = watchBrowser(targetOf(call).url, settings);
  const page = watchLeaving();
  try {
    for (let tries = 0; tries < 2; tries += 1) {
      try {
        return await exchange(call);
      } catch (error) {
        const isNetworkError = error instanceof Unanswered && error.cause instanceof TypeError;
        if (!isNetworkError || isOffline() || page.signal.aborted || !browser.hasSent()) throw error;
        // The option `headers` is where an application checks that the user has not changed.
        await within(settings.timeout, headersToSend(settings, targetOf(call).url, call.init)).catch(() =>
          Promise.reject(error),
        );
      }
    }
  } finally {
    browser.stop();
    page.abort();
  }
  return exchange({ input: call.input, init: { ...call.init, ...lenient } }, (response): void => {
    const why = whyBlocked(response, call);
    if (why !== undefined) throw withReason("unsure", new Error(`${why} ${MAY_BE_APPLIED}`));
  });
}

/** Aborts when the user reloads or leaves the page. Firefox then fails its requests, well before `pagehide`. */
export function watchLeaving(): AbortController {
  const leaving = new AbortController();
  const [page, abort] = [globalThis.document?.defaultView, (): void => leaving.abort()];
  page?.addEventListener("beforeunload", abort);
  leaving.signal.onabort = (): void => page?.removeEventListener("beforeunload", abort);
  return leaving;
}

/** The settings with which the server gets the same request, but the browser checks less of its answer. */
function lenientForm(call: Call): RequestInit | undefined {
  const { input, init } = call;
  // The body of a Request, or a stream, can be sent only once.
  if (typeof input !== "string" || init.body instanceof ReadableStream || init.mode === "no-cors") return undefined;
  if (targetOf(call).redirect !== "follow") return undefined;
  return isCrossOrigin(input) && init.mode !== "same-origin" && needsNoPreflight(input, init)
    ? { mode: "no-cors" }
    : { redirect: "manual" };
}

/** Such a request reaches even a server that allows no other origin. */
function needsNoPreflight(url: string, { method = "GET", headers = [] }: RequestInit): boolean {
  const count = (mode: RequestMode): number | undefined =>
    safely(() => [...new Request(url, { method, headers, mode }).headers].length);
  return count("no-cors") === count("cors");
}

function whyBlocked({ type }: Response, { init }: Call): string | undefined {
  if (type === "opaque") return "The server answers, but does not allow this page to read the answer (CORS).";
  if (type !== "opaqueredirect") return undefined;
  const rule =
    init.mode === "same-origin" ? ', which the mode "same-origin" forbids' : " that does not allow this page (CORS)";
  return `The server answers with a redirect that the browser can't follow, probably to another origin${rule}.`;
}

/** Only the browser blocks answers. A replacement for `fetch` may use it or not, and Resource Timing shows which. */
function watchBrowser(url: string, { isFetchGiven }: RequestSettings): { hasSent(): boolean; stop(): void } {
  let hasSent = !isFetchGiven && String(globalThis.fetch).includes("[native code]");
  const note = (entries: PerformanceEntry[] = []): boolean => (hasSent ||= entries.some(({ name }) => name === url));
  const observer = safely(() => new PerformanceObserver((list) => note(list.getEntries())));
  // Firefox adds some entries after the request has failed, so those of earlier attempts count too.
  safely(() => observer?.observe({ type: "resource", buffered: true }));
  return { hasSent: () => note(observer?.takeRecords()), stop: () => observer?.disconnect() };
}
