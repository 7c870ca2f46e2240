// The `Reason` of a stored failure. Words count only for one that has no reason.
import type { Reason } from "../types/pending.js";

/** What the engine stores if a handler gives no reason: `Reason::ERROR`. It tells such a record from an older one. */
const UNSTATED: string = "error";

/** The sentences of versions up to 0.3.0, which stored no reason. Do not update them when today's sentences change. */
const RELEASED: [Reason["kind"], RegExp][] = [
  ["answered", /^The server answered \d/],
  ["portal", /^The request asked for JSON and got an HTML page/],
  ["paused", /^Not sent yet: \S+ has asked for a pause/],
  ["outage", /^Not sent yet: other requests to /],
  ["failing", /the form's page answered \d/],
  ["unanswered", /can't be reached|the device is offline|longer than `timeout`|^The answer broke off/],
  ["signIn", /(^|[^a-z\d./-])sign[ _-]in(to)?(?![a-z]|[\w-]*\.\w)/i],
];

/** So many characters show that one of those sentences quotes an answer. */
const QUOTED = 50;

/** The fields of a row that waits without having failed. */
export const waiting = (lastError: string): { lastError: string; reason: Reason } => ({
  lastError,
  reason: { kind: "waiting" },
});

/** The field `reason` for a row of a stored record. `failure`: the message's headers, if it has failed for good. */
export function reasonField(
  { lastError, reason }: { lastError: string | null; reason?: Reason | undefined },
  failure?: Record<string, string>,
): { reason?: Reason } {
  if (lastError === null || reason?.kind === UNSTATED) return {};
  const known = reason ?? releasedReason(lastError, failure);
  return known ? { reason: { ...known } } : {};
}

/** The kind of an answer that fails a request. After a redirect, the status may be that of the next page. */
export function failureKind(status: number, isRedirected: boolean): Reason["kind"] {
  if (status < 400 || isRedirected) return "unsure";
  return status < 500 ? "refused" : "failing";
}

function releasedReason(text: string, failure: Record<string, string> | undefined): Reason | undefined {
  const { HttpStatus, HttpBody = "" } = failure ?? {};
  const status = Number(HttpStatus ?? /^The server answered (\d{3})/.exec(text)?.[1]);
  const answer = status > 0 && { status };
  if (HttpStatus === undefined) {
    const kind = RELEASED.find(([, sentence]) => sentence.test(text))?.[0];
    return kind && !failure ? { kind, ...answer } : undefined;
  }
  if (text.startsWith("The server refused the form")) return { kind: "refused", ...answer };
  const isRedirected = /^The server redirected|That answer came after a redirect/.test(text);
  // The text quotes the start of any answer but a page.
  const isPage = HttpBody.includes("<") && !text.includes(HttpBody.trim().slice(0, QUOTED));
  return { kind: failureKind(status, isRedirected), ...answer, ...(isPage && { isPage }) };
}
