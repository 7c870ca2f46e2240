// The "queued" answer that suits a form's caller.
import { KEY_HEADER } from "../http/key.js";
import { isQueued, queuedResponse } from "../http/queued.js";
import { withoutBody } from "../../shared/request/to-stored-request.js";
import { pageOf } from "./fields.js";
import type { Site } from "./site.js";
import { isSamePath } from "./submission.js";

/** On a 202, the page that Turbo 7 is to visit. Only an event in its page tells its requests from a script's. */
const NEXT_HEADER = "pocket-broker-next";

/** A script may accept streams too, or call `Turbo.fetch`, as @rails/request.js does. */
const isFromTurbo = (headers: Headers): boolean =>
  headers.has("x-turbo-request-id") &&
  /text\/html/.test(headers.get("accept") ?? "") &&
  !headers.has("x-requested-with");

export function answerQueued({ afterQueued = "" }: Site, request: Request, messageId: string): Response {
  const { headers, mode } = request;
  const page = pageOf({ referrer: globalThis.document?.URL, ...withoutBody(request) });
  const next = new URL(afterQueued, page).href;
  if (headers.has("hx-request")) {
    const redirect = headers.has("hx-boosted") && { "HX-Redirect": next };
    return new Response(null, { status: 204, headers: { "HX-Reswap": "none", ...redirect } });
  }
  // A request with a key may be another sender's attempt, which would take a followed redirect for the server's.
  if ((mode !== "navigate" && !isFromTurbo(headers)) || headers.has(KEY_HEADER)) {
    const response = queuedResponse(messageId);
    if (!headers.has("turbo-frame")) response.headers.set(NEXT_HEADER, next);
    return response;
  }
  // The next page may lack the frame. With no content, Turbo leaves it as it is.
  if (headers.has("turbo-frame")) return new Response(null, { status: 204 });
  // The browser follows only a service worker's redirect.
  if (globalThis.document) visitWithTurbo(next);
  return Response.redirect(next, 303);
}

/** Makes the visit that Turbo would make if it saw a redirect. */
export function followWithTurbo(event: Event): void {
  const response: Response = (event as CustomEvent).detail.fetchResponse.response;
  const { status, redirected, url, headers } = response;
  const next = headers.get(NEXT_HEADER);
  if (next && isQueued(response)) visitWithTurbo(next);
  // A page from a worker's cache does not say that a redirect led to it, and Turbo refuses a form's 200 without one.
  const form = event.target;
  if (!(form instanceof HTMLFormElement) || form.method !== "post" || form.querySelector("[formaction]")) return;
  const isPage = status === 200 && headers.get("content-type")?.startsWith("text/html");
  if (!isPage || redirected || !url || isSamePath(url, form.getAttribute("action") ?? "", form.baseURI)) return;
  event.preventDefault();
  visitWithTurbo(url);
}

function visitWithTurbo(url: string): void {
  // A visit would abort the submission that is just ending.
  setTimeout(() => Reflect.get(globalThis, "Turbo")?.visit(url));
}
