// A browser picks a new boundary each time it encodes a FormData. A server that compares a repeated request with the first would see another body.
import { inOneBuffer } from "../../shared/bytes.js";

const CR = 13;
/** The first line of a multipart body: a boundary has at most 70 characters. */
const FIRST_LINE = /^--([ -~]{1,72})\r\n/;
/** Headers whose value may be computed from the bytes of the body. */
const SIGNATURE = /digest|md5|sha-?\d|signature|hmac|checksum/;

/**
 * The same form with `boundary`, which is also set in `headers`. The parts are slices of `body`, so nothing is copied.
 * Any other body stays as it is, and so does one that is signed or still has the boundary of `storedType`.
 */
export async function withBoundary(
  body: Blob,
  headers: Headers,
  boundary: string,
  storedType: string,
  signal: AbortSignal,
): Promise<Blob> {
  const type = headers.get("Content-Type") ?? "";
  if (!/^multipart\/form-data\b/i.test(type) || [...headers.keys()].some((name) => SIGNATURE.test(name))) return body;
  // jsdom's Blob can neither be streamed nor be made of Node's.
  if (typeof Blob.prototype.stream !== "function") return body;
  // Not from the header: a callback that copies the stored headers to a new FormData keeps the old boundary there.
  const [line, first] = FIRST_LINE.exec(await body.slice(0, 76).text()) ?? [];
  if (line === undefined || first === undefined) return body;
  // An empty form has only its closing line.
  const old = line.length === body.size ? first.slice(0, -2) : first;
  if (type === storedType && type.includes(old)) return body;

  const parts: BlobPart[] = [];
  let from = 0;
  for (const end of await endsOf(old, body, signal)) {
    parts.push(body.slice(from, end - old.length), boundary);
    from = end;
  }
  headers.set("Content-Type", `${type.replace(/;\s*boundary=("[^"]*"|[^;]*)/i, "")}; boundary=${boundary}`);
  return new Blob([...parts, body.slice(from)]);
}

/** The offset after each occurrence of the boundary. */
export async function endsOf(boundary: string, body: Blob, signal?: AbortSignal): Promise<number[]> {
  const delimiter = new TextEncoder().encode(`\r\n--${boundary}`);
  const ends: number[] = [];
  let offset = 0;
  // The first one has no line break before it.
  let matched = 2;
  for (const reader = inOneBuffer(body.stream()).getReader(); ;) {
    const { done, value: chunk } = await reader.read();
    if (done) return ends;
    signal?.throwIfAborted();
    for (let at = 0; at < chunk.length; at++) {
      if (matched === 0) at = chunk.indexOf(CR, at);
      if (at < 0) break;
      // Only the delimiter's first byte is a CR, so a failed match never hides the start of another.
      matched = chunk[at] === delimiter[matched] ? matched + 1 : Number(chunk[at] === CR);
      if (matched === delimiter.length) {
        ends.push(offset + at + 1);
        matched = 0;
      }
    }
    offset += chunk.length;
  }
}
