// What the worker's requests for pages and files share.
import { unlessAborted } from "../../shared/abort.js";
import { within } from "../../shared/waiting.js";
import { GRACE, watchingLink } from "./link.js";
import type { WorkerEvent } from "./scope.js";

const copying = new Set<Promise<unknown>>();

export const TOO_MANY_REQUESTS = 429;

/** From 502 on, a gateway says that it can't reach the site. */
export const isUsable = ({ type, status }: Response): boolean =>
  type !== "error" && status < 502 && status !== TOO_MANY_REQUESTS;

/** The user may no longer see it. */
export const isGone = ({ status }: Response): boolean => [403, 404, 410].includes(status);

/** Gives `Response.error()` if the request fails, or if the site falls silent and `mayGiveUp`. */
export function fetchUnlessSilent(request: Request, mayGiveUp: Promise<unknown> | boolean = true): Promise<Response> {
  const { mode, referrer, referrerPolicy } = request;
  const abort = new AbortController();
  // With any option, a navigation would reach the server as a script's request.
  const init = mode === "navigate" ? undefined : { signal: abort.signal, referrer, referrerPolicy };
  const answer = fetch(request, init).catch(() => Response.error());
  request.signal.addEventListener("abort", () => abort.abort());
  const wait = async (): Promise<Response> =>
    (await mayGiveUp) ? watchingLink((silence) => unlessAborted(answer, silence)) : answer;
  return Promise.race([answer, wait()]).catch((): Response => {
    // A browser has only six connections to a host.
    abort.abort();
    return Response.error();
  });
}

/** Makes a copy while the page gets the original. If that fails, the site still works online. */
export function inBackground(event: WorkerEvent, work: Promise<unknown>): void {
  const done: Promise<unknown> = work.catch(() => {}).finally(() => copying.delete(done));
  copying.add(done);
  event.waitUntil(done);
}

/** Waits for the copies that are being made, but not for that of a stream. */
export const untilCopied = (): Promise<unknown> => within(GRACE, Promise.all(copying)).catch(() => {});
