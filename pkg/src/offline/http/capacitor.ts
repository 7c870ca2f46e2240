// CapacitorHttp replaces `fetch` and XMLHttpRequest with calls to native code. Those carry only a string or a File intact, and hide redirects.
import { withFields } from "./answer.js";
import type { RequestSettings } from "./settings.js";
import { targetOf, type Call } from "./target.js";
import { asText } from "../../shared/request/to-stored-request.js";
import { isRedirected } from "./verdict.js";

/** What Capacitor's bridge script adds to the page. It keeps the browser's own functions whether or not it replaces them. */
interface Bridge {
  Capacitor?: { getServerUrl?(): string };
  CapacitorWebFetch?: typeof fetch;
  CapacitorWebXMLHttpRequest?: { fullObject?: unknown };
}

const bridge = globalThis as Bridge;

/** Monitoring tools and zone.js also replace `fetch`, so that alone does not tell. */
export function hasCapacitorHttp(): boolean {
  return (
    bridge.CapacitorWebFetch !== undefined &&
    bridge.CapacitorWebFetch !== globalThis.fetch &&
    bridge.CapacitorWebXMLHttpRequest?.fullObject !== globalThis.XMLHttpRequest
  );
}

/** Whether native code sends the call. The others go through the web view. */
export function goesNative(call: Call, settings: RequestSettings): boolean {
  if (!hasCapacitorHttp() || settings.fetch === bridge.CapacitorWebFetch) return false;
  const { url, method } = targetOf(call);
  return !url.startsWith(`${bridge.Capacitor?.getServerUrl?.()}/`) && method !== "GET" && method !== "HEAD";
}

/** The call with a body that crosses the bridge. That is an ArrayBuffer only if there is no such form. */
export async function forBridge({ input, init }: Call, blob: Blob, headersOfBody: Headers): Promise<Call> {
  // Native code sends no body without this header.
  const type = headersOfBody.get("Content-Type") || "application/octet-stream";
  const headers = new Headers(init.headers);
  headers.set("Content-Type", type);
  // Android takes a body of this type as text, and would send a File's base64.
  const body =
    type.includes("application/json") || typeof init.body === "string"
      ? asText(await blob.arrayBuffer())
      : fileOf(blob, type);
  return { input, init: { ...init, headers, body }, size: blob.size };
}

/** The bridge sends the File's type as a second Content-Type, and the constructor would put a multipart boundary in lower case. */
function fileOf(bytes: BlobPart, type: string): File {
  return Object.defineProperty(new File([bytes], "body"), "type", { value: type });
}

/** The bridge throws on a 205, because it gives the Response a body. The only other such status, 304, answers no write. */
export function recover205(error: unknown): Response {
  if (error instanceof TypeError && /null body status|body with the given status/.test(error.message))
    return new Response(null, { status: 205 });
  throw error;
}

/** The response as the browser's `fetch` would give it. Native code follows every redirect, and only the response's URL shows that. */
export async function withRedirect(
  response: Response,
  call: Call,
  { isFetchGiven }: RequestSettings,
): Promise<Response> {
  const { url, redirect } = targetOf(call);
  const final = response.url || url;
  // The application's own `fetch` may send the request to another URL on purpose, so there only a web page counts.
  const redirected = isFetchGiven ? await isRedirected(response, url) : placeOf(final) !== placeOf(url);
  if (redirected && redirect !== "follow")
    return withFields(new Response(), { url, type: "opaqueredirect", status: 0, ok: false });
  // A redirect back to the same URL does not show, so `redirected` is never set to false.
  return withFields(new Response(response.body, response), { url: final, ...(redirected && { redirected }) });
}

/** iOS escapes more characters in a URL than browsers do. */
function placeOf(url: string): string {
  const { origin, pathname, search } = new URL(url);
  return `${origin}${pathname}${search}`.replace(/%([\da-f]{2})/gi, (_, hex: string): string =>
    String.fromCharCode(Number.parseInt(hex, 16)),
  );
}
