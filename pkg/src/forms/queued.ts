// The "queued" answer that suits a form's caller.
import { KEY_HEADER } from "../http/key.js";
import { queuedResponse } from "../http/queued.js";
import { withoutBody } from "../http/to-stored-request.js";
import { pageOf } from "./fields.js";
import type { Site } from "./site.js";

export function answerQueued({ afterQueued = "" }: Site, request: Request, messageId: string): Response {
  const { headers, mode } = request;
  const page = pageOf({ referrer: globalThis.document?.URL, ...withoutBody(request) });
  const next = new URL(afterQueued, page).href;
  if (headers.has("hx-request")) {
    const redirect = headers.has("hx-boosted") && { "HX-Redirect": next };
    return new Response(null, { status: 204, headers: { "HX-Reswap": "none", ...redirect } });
  }
  const isTurbo = headers.has("x-turbo-request-id") || headers.get("accept")?.includes("turbo-stream");
  // A request with a key may be another sender's attempt, which would take a followed redirect for the server's.
  if ((mode !== "navigate" && !isTurbo) || headers.has(KEY_HEADER)) return queuedResponse(messageId);
  // The browser follows only a service worker's redirect.
  const turbo: { visit(url: string): void } | undefined = Reflect.get(globalThis, "Turbo");
  if (turbo) setTimeout(() => turbo.visit(next));
  return Response.redirect(next, 303);
}
