// The answer table: what a response means for a request of `replay` or of the plain transport.
// A request is done only on evidence that the server applied it, and is retried only while a retry can help.
import { named, readUpTo, text, type Arrived } from "./answer.js";

/** A 403, or a 409 or 423 that may come from an attempt that is still running, is retried for so many milliseconds. */
const PATIENCE = 3_600_000;
/** So many bytes show what kind of body it is. */
const SNIFFED = 1_024;
/** How idempotency middleware says that it is still working on a key. */
const KEY_IN_USE = /idempoten|request.{0,20}in.progress|in.progress request/i;

export type Decision =
  | { readonly verdict: "done" }
  /** `isRefusal`: the retries end after an hour. */
  | { readonly verdict: "retry"; readonly reason: string; readonly isRefusal?: boolean }
  /** `description` replaces the status and the start of the body; `note` follows them. */
  | { readonly verdict: "fail"; readonly description?: string; readonly note?: string };

/** What the table needs to know about the request. */
export interface Asked {
  readonly method: string;
  readonly accept: string;
  /** An earlier attempt may have reached the server. */
  readonly isRepeated: boolean;
  readonly isRedirected: boolean;
  readonly isKeyInUse: boolean;
  /** For how many milliseconds the server has refused it. */
  readonly refusedFor: number;
}

const DONE: Decision = { verdict: "done" };
const IF_APPLIED = "If this means that an earlier attempt was applied, return \"done\" from `onResponse`.";

/** Leaves the response's body unread. */
export async function decide(arrived: Arrived, asked: Asked): Promise<Decision> {
  const { response } = arrived;
  const { status, type } = response;
  const answered = `The server answered ${named(response)}`;
  if (response.ok) return decideSuccess(arrived, asked);
  if (type === "opaque") return ambiguous("The answer can't be read, because the request has the mode \"no-cors\". Let the server allow this origin (CORS), or decide in `onResponse`.");
  if (type === "opaqueredirect") return ambiguous("The server redirected the request, and the request's `redirect` setting forbids following it. Set `redirect` to \"follow\", or decide in `onResponse`.");
  if (status < 400) return ambiguous(`${answered}${asked.isRedirected ? ` from ${response.url}` : ""}, which does not say whether it applied the request. Decide in \`onResponse\`.`);
  if (status >= 500 || [408, 425, 429].includes(status)) return { verdict: "retry", reason: `${answered}.` };
  if (status === 401) return { verdict: "retry", reason: `${answered}. The request is retried with the credentials that are current then.` };
  if (status === 403 || status === 423 || (status === 409 && (asked.isRepeated || asked.isKeyInUse))) {
    if (asked.refusedFor >= PATIENCE) return { verdict: "fail", note: status === 403 ? "It has refused the request for an hour." : `It has answered so for an hour. ${IF_APPLIED}` };
    const why = status === 403 ? "credentials may change" : "an earlier attempt may still be running";
    return { verdict: "retry", isRefusal: true, reason: `${answered}. The request is retried for an hour, because ${why}.` };
  }
  if (asked.isRepeated && !asked.isRedirected && asked.method === "DELETE" && (status === 404 || status === 410)) return DONE;
  return { verdict: "fail", ...(asked.isRepeated && status === 412 && { note: IF_APPLIED }) };
}

async function decideSuccess(arrived: Arrived, asked: Asked): Promise<Decision> {
  const { response } = arrived;
  if (asked.isRedirected && ![201, 202, 204].includes(response.status)) {
    return ambiguous(`The server redirected the request to ${response.url}, which answered ${named(response)}. `
      + "That may be a confirmation or a sign-in page, so the request may or may not have been applied. Decide in `onResponse`.");
  }
  if (names(asked.accept, "json") && !names(asked.accept, "html") && await isWebPage(arrived)) {
    return { verdict: "retry", reason: `The request asked for JSON and got an HTML page with ${named(response)}: a captive portal or a proxy may have answered. If the server did, decide in \`onResponse\`.` };
  }
  return DONE;
}

/** A patched `fetch` may follow a redirect without saying so. A web page from another address than `sentTo` shows it. */
export async function isRedirected(arrived: Arrived, sentTo: string): Promise<boolean> {
  const { redirected, url } = arrived.response;
  if (redirected || !url || url === sentTo) return redirected;
  const [sent, final] = [new URL(sentTo), new URL(url, sentTo)];
  return (sent.origin !== final.origin || sent.pathname !== final.pathname) && isWebPage(arrived);
}

/** A browser resends a request by itself if a reused connection drops, so even a first attempt can find its key in use. */
export async function isKeyInUse({ response }: Arrived): Promise<boolean> {
  return response.status === 409 && (response.headers.has("retry-after") || KEY_IN_USE.test(text(await readUpTo({ response: response.clone(), cut: () => {} }, SNIFFED, true))));
}

export function redirectNote({ response }: Arrived, asked: Asked): string | undefined {
  return asked.isRedirected ? `That answer came after a redirect to ${response.url}, so the request may have been applied.` : undefined;
}

function ambiguous(description: string): Decision {
  return { verdict: "fail", description };
}

/** Whether an Accept header names a format, and not merely through a wildcard. */
function names(accept: string, format: string): boolean {
  return accept.toLowerCase().split(",").some((range) => range.split(";")[0]?.includes(format) && !/;\s*q=0(\.0*)?\s*(;|$)/.test(range));
}

/** Looks at the body, because PHP and Express label everything as text/html by default, JSON and "OK" too. */
async function isWebPage({ response }: Arrived): Promise<boolean> {
  const type = response.headers.get("content-type");
  if (type !== null && !/html/i.test(type)) return false;
  const start = text(await readUpTo({ response: response.clone(), cut: () => {} }, SNIFFED)).trimStart();
  return type === null ? /^<(!doctype html|html)/i.test(start) : !/^[{["]/.test(start) && /<[a-z!?]/i.test(start);
}
