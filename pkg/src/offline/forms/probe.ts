// Tells a slow request from a link that has stalled.
import { isServiceWorker } from "../http/own-attempts.js";
import { isCrossOrigin } from "../http/target.js";
import { safely } from "../../shared/errors.js";
import { within } from "../../shared/waiting.js";

/** Whether the origin of `url` answers within `ms` milliseconds. The request has no cookies, so it changes no session. */
export function isAnswering(url: string, ms: number): Promise<boolean> {
  const isForeign = isCrossOrigin(url);
  const worker = isServiceWorker() ? location.href : safely(() => navigator.serviceWorker.controller?.scriptURL);
  const over = new AbortController();
  const answer = fetch(new URL((!isForeign && worker) || "/", url), {
    method: "HEAD",
    cache: "no-store",
    credentials: "omit",
    signal: over.signal,
    ...(isForeign ? { mode: "no-cors" } : { redirect: "manual" }),
  });
  return within(ms, answer).then(
    ({ status }) => status < 502,
    (): boolean => {
      over.abort();
      return false;
    },
  );
}
