// Prints any structured-clone value as text. Printing is lazy, so it stops at the limit however large or deep the value is.
import { bytes, clipped, number } from "./format.js";

const MAX_DEPTH = 32;
const HEX_BYTES = 256;
const UTF8 = new TextDecoder();
/** A control character other than white space, or the mark of invalid UTF-8. */
const NOT_TEXT = /(?![\t\n\r])[\p{Cc}\ufffd]/u;

/** `value` in at most `limit` characters plus an ellipsis: on one line, or on several if `indent` is given. `replace` works as in JSON.stringify. */
export function print(value: unknown, limit: number, indent = "", replace = (_: unknown, item: unknown) => item): string {
  const ancestors: unknown[] = [];
  const newline = () => (indent ? `\n${indent.repeat(ancestors.length)}` : " ");

  function* list<T>(owner: unknown, open: string, close: string, items: Iterable<T>, show: (item: T) => Iterable<string>) {
    let isEmpty = true;
    yield open;
    ancestors.push(owner);
    for (const item of items) {
      yield (isEmpty ? "" : ",") + newline();
      yield* show(item);
      isEmpty = false;
    }
    ancestors.pop();
    yield (isEmpty ? "" : newline()) + close;
  }

  function* pair(key: Iterable<string>, separator: string, item: unknown) {
    yield* key;
    yield separator;
    yield* pieces(item);
  }

  function pieces(item: unknown): Iterable<string> {
    const text = leaf(item, limit);
    if (text !== undefined) return [text];
    if (ancestors.includes(item)) return ["[Circular]"];
    if (ancestors.length === MAX_DEPTH) return ["…"];
    if (Array.isArray(item)) return list(item, "[", "]", item, pieces);
    if (item instanceof Set) return list(item, `Set(${item.size}) {`, "}", item, pieces);
    if (item instanceof Map) return list(item, `Map(${item.size}) {`, "}", item, ([key, inner]) => pair(pieces(key), " => ", replace(key, inner)));
    const tag = Object.prototype.toString.call(item).slice(8, -1);
    if (ArrayBuffer.isView(item)) return list(item, `${tag}(${number((item as Int32Array).length)}) [`, "]", item as Int32Array, pieces);
    const record = item as Record<string, unknown>;
    const field = (key: string) => pair(/^[\w$]{1,64}$/.test(key) ? [key] : pieces(key), ": ", replace(key, record[key]));
    return list(item, tag === "Object" ? "{" : `${tag} {`, "}", fieldNames(record), field);
  }

  const parts: string[] = [];
  let length = 0;
  for (const piece of pieces(value)) {
    parts.push(piece);
    length += piece.length;
    if (length > limit) break;
  }
  return clipped(parts.join(""), limit);
}

/** Includes inherited ones: the fields of a DOMRect or an ImageData are getters of its prototype. */
function* fieldNames(record: Record<string, unknown>): Iterable<string> {
  for (const name in record) if (typeof record[name] !== "function") yield name;
}

/** The text of a value that has no children; undefined for a container. */
function leaf(value: unknown, limit: number): string | undefined {
  if (typeof value === "string") return quoted(value.slice(0, limit));
  // Converting to decimal takes more than linear time.
  if (typeof value === "bigint") return BigInt.asIntN(4096, value) === value ? `${value}n` : "BigInt(over 4,096 bits)";
  if (typeof value !== "object" || value === null) return Object.is(value, -0) ? "-0" : String(value);
  if (value instanceof Date) return `Date(${value.toJSON() ?? "invalid"})`;
  if (value instanceof RegExp || value instanceof Error) return String(value);
  if (value instanceof File) return `File(${quoted(value.name)}, ${bytes(value.size)}, ${quoted(value.type)})`;
  if (value instanceof Blob) return `Blob(${bytes(value.size)}, ${quoted(value.type)})`;
  if (value instanceof Uint8Array) return binary("Uint8Array", value, limit);
  if (value instanceof ArrayBuffer) return binary("ArrayBuffer", new Uint8Array(value), limit);
  if (value instanceof DataView) return binary("DataView", new Uint8Array(value.buffer, value.byteOffset, value.byteLength), limit);
  if ([String, Number, Boolean, BigInt].some((box) => value instanceof box)) return `Object(${leaf(value.valueOf(), limit)})`;
  return undefined;
}

/** Bidirectional controls are escaped as well: they would reorder the text around them. */
function quoted(text: string): string {
  return JSON.stringify(text).replace(/[\u202a-\u202e\u2066-\u2069]/g, (control) => `\\u${control.charCodeAt(0).toString(16)}`);
}

/** Bytes are often text, such as the form in a stored request. Anything else is printed in hexadecimal. */
function binary(name: string, data: Uint8Array, limit: number): string {
  // Enough bytes that a character cut in half lies beyond the limit. Copied, because browsers don't decode a resizable buffer.
  const text = UTF8.decode(data.slice(0, 4 * limit)).slice(0, limit);
  if (text.trim() !== "" && !NOT_TEXT.test(text)) return `${name}(${number(data.length)}) ${quoted(text)}`;
  const digits = Array.from(data.subarray(0, HEX_BYTES), (byte) => byte.toString(16).padStart(2, "0"));
  return `${name}(${number(data.length)}) <${digits.join(" ")}${data.length > HEX_BYTES ? " …" : ""}>`;
}
