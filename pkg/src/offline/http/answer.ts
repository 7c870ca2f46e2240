// What the answer of a server means, whoever has asked.
import { safely } from "../../shared/errors.js";

/** The longest that a server may ask to be left alone. */
const LONGEST_WAIT = 3_600_000;
/** A server that asks for less gets the broker's own back-off: it would be asked again and again without a pause. */
const LEAST_WAIT = 1_000;
/** How much of a refusal is kept. */
const KEPT = 4_096;
/** How much of it is in the description, in characters. */
const QUOTED = 1_000;

/** A response, and the way to cut its connection: some browsers keep one on which a body was only cancelled. */
export interface Arrived {
  readonly response: Response;
  cut(): void;
  /** Begins the request's time limit again. */
  readonly restart?: () => void;
}

/** Laravel answers 419 to a stale CSRF token, where others answer 403. */
export const isForbidden = (status: number): boolean => status === 403 || status === 419;

/** The start of the body, and a sentence with the status that quotes it. */
export async function readRefusal(arrived: Arrived): Promise<{ description: string; body: string; isPage: boolean }> {
  const { response } = arrived;
  const content = await readUpTo(arrived, KEPT, true);
  const type = response.headers.get("content-type") ?? "";
  const { text: body } = decode(content.bytes, type);
  const isPage = /html/i.test(type) && body.includes("<");
  const quoted = isPage ? "" : clip(body.trim(), QUOTED);
  return { description: `The server answered ${named(response)}${quoted === "" ? "." : `: ${quoted}`}`, body, isPage };
}

/** Sets fields that the constructor can't, such as `url` and `redirected`. Its clones have them too. */
export function withFields(response: Response, fields: Partial<Response>): Response {
  const all = { ...fields, clone: (): Response => withFields(Response.prototype.clone.call(response), fields) };
  for (const [name, value] of Object.entries(all)) Object.defineProperty(response, name, { value, configurable: true });
  return response;
}

/** A clone for the application. `clone` alone drops the fields that a replacement for `fetch` has set on its Response. */
export function copyOf(response: Response, redirected: boolean = response.redirected, url: string = response.url): Response {
  const copy = response.clone();
  return copy.url === url && copy.redirected === redirected ? copy : withFields(copy, { url, headers: response.headers, redirected });
}

export function named({ status, statusText }: Response): string {
  return statusText === "" ? String(status) : `${status} (${clip(statusText, 100)})`;
}

/** Milliseconds; undefined when the server asks for nothing, or for nothing that can be read. Of several values, the longest counts. */
export function retryAfter(headers: Headers, now = Date.now()): number | undefined {
  // A repeated header is joined by commas. So is a date to its weekday, which is dropped.
  const valuesOf = (name: string): string[] => (headers.get(name) ?? "").replace(/\b(mon|tue|wed|thu|fri|sat|sun)[a-z]*,?/gi, "").split(",").map((value) => value.trim()).filter(Boolean);
  // An instant is by the server's clock, which its Date shows, where a page may see that.
  const serverNow = instantOf(valuesOf("date")[0] ?? "", now) || now;
  const wait = Math.max(...valuesOf("retry-after").map((value) => (/^\d+(\.\d+)?$/.test(value) ? Number(value) * 1_000 : instantOf(value, now) - serverNow)));
  return wait >= LEAST_WAIT ? Math.min(wait, LONGEST_WAIT) : undefined;
}

/** For how many milliseconds the server wants no request at all. */
export function pauseOf({ response: { status, headers } }: Arrived): number | undefined {
  return status === 429 || status === 503 ? retryAfter(headers) : undefined;
}

/** The dates of RFC 9110 without their weekday, and ISO 8601. */
const DATES = [
  /^(?<day>\d\d?)[ -](?<month>[a-z]{3})[ -](?<year>\d\d|\d{4}) (?<time>[\d:]{8})/i,
  /^(?<month>[a-z]{3}) +(?<day>\d\d?) (?<time>[\d:]{8}) (?<year>\d{4})/i,
  /^(?<year>\d{4})-(?<month>\d\d)-(?<day>\d\d)[T ](?<time>\d\d:\d\d(:\d\d(\.\d+)?)?)/i,
];
const ZONE = /^ *(?:GMT|UTC?|Z)?(?:([+-]\d\d):?(\d\d)?)?$/i;

/** NaN for anything but a date. One without a zone is in UTC. `Date.parse` alone would guess, and differently in each browser. */
function instantOf(given: string, now: number): number {
  const date = DATES.map((form) => form.exec(given)).find(Boolean);
  const zone = date && ZONE.exec(given.slice(date[0].length));
  if (!date || !zone) return NaN;
  const { day, month, year, time } = date.groups as Record<"day" | "month" | "year" | "time", string>;
  const [, hours = "+00", minutes = "00"] = zone;
  if (/\d/.test(month)) return Date.parse(`${year}-${month}-${day}T${time}${hours}:${minutes}`);
  // A year of two digits is the latest one that is at most 50 years ahead.
  const latest = new Date(now).getUTCFullYear() + 50;
  return Date.parse(`${day} ${month} ${year.length === 4 ? year : latest - (latest - Number(year)) % 100} ${time} GMT${hours}${minutes}`);
}

/** What was read of a body. `isWhole`: there is no more of it. */
export interface Content {
  readonly bytes: Uint8Array<ArrayBuffer>;
  readonly isWhole: boolean;
}

/** The body's first bytes. Of one that breaks off, what there is if `isLenient`; else that rejects. */
export async function readUpTo({ response, cut }: Arrived, most: number, isLenient = false, onBytes?: () => void): Promise<Content> {
  const parts: Uint8Array[] = [];
  let left = most;
  let isWhole = !response.body;
  if (response.body) {
    const reader = response.body.getReader();
    try {
      while (!isWhole && left >= 0) {
        const { done, value } = await reader.read();
        isWhole = done;
        if (value !== undefined) {
          onBytes?.();
          parts.push(value.subarray(0, left));
          left -= value.length;
        }
      }
    } catch (cause) {
      if (!isLenient) throw new Error(`The answer broke off (${cause instanceof Error ? cause.message : String(cause)}).`, { cause });
    }
    // The rest is nobody's.
    if (!isWhole) cut();
  }
  const bytes = new Uint8Array(parts.reduce((size, part) => size + part.length, 0));
  let at = 0;
  for (const part of parts) {
    bytes.set(part, at);
    at += part.length;
  }
  return { bytes, isWhole };
}

/** A page names its encoding within so many bytes. */
const HEAD = 1_024;

/** Text in the charset that the header `type` or else the page declares; UTF-8 if neither names a known one. Half a character at the end is left out. */
export function decode(bytes: Uint8Array, type: string): { text: string; charset: string | undefined } {
  const head = /html/i.test(type) ? String.fromCharCode(...bytes.subarray(0, HEAD)) : "";
  const declared = /(?:^|<meta)[^<>]*?charset\s*=\s*["']?([\w-]+)/i.exec(`${type}>${head}`)?.[1];
  const charset = declared && safely(() => new TextDecoder(declared).encoding);
  return { text: new TextDecoder(charset).decode(bytes, { stream: true }), charset };
}

let decoder: TextDecoder | undefined;

/** UTF-8; half a character at the end is left out. */
export function text({ bytes, isWhole }: Content): string {
  return isWhole ? (decoder ??= new TextDecoder()).decode(bytes) : new TextDecoder().decode(bytes, { stream: true });
}

const SHORT = 65_536;
const SOON = 5_000;

/** Reads what nobody needs, so that the connection can be used again, unless it is long or slow: then the connection goes. */
export function drain({ response, cut }: Arrived): void {
  const reader = response.bodyUsed ? undefined : response.body?.getReader();
  if (reader === undefined) return;
  const timer = setTimeout(cut, SOON);
  const read = async (): Promise<void> => {
    for (let size = 0; size <= SHORT;) {
      const { done, value } = await reader.read();
      if (done) return;
      size += value.length;
    }
    cut();
  };
  // That nothing more comes is nobody's trouble: what the answer means is known.
  read().catch(() => {}).finally(() => clearTimeout(timer));
}

/** The first characters, no half one. */
function clip(given: string, most: number): string {
  return given.slice(0, most).replace(/[\ud800-\udbff]$/, "");
}
