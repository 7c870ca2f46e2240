// Finds a password among the fields of a body. It searches the text, because a closing page can't wait for a parser.
import type { StoredRequest } from "../types/request.js";

/** How the name of such a field ends. */
const NAME = "(pass(word|wd|phrase)|pwd)(\\d|([_/]|]\\[|%5D%5B)?(confirm\\w{0,30}|new|old|first|repeat))?(]|%5D)?";
/** No encoding changes these letters, so a text without them needs no search. */
const HINT = /pass(w|p)|pwd/i;
/** A colon, and the start of a JSON value that is neither empty nor a flag. */
const FILLED = '\\s*:\\s*(?=(\\[\\s*)?("[^"]|[\\d{]))';
/** JSON Patch, and lists of fields, have the name in one member of an object and the value in another. */
const NAMED = `"(path|name|key|field|type)"\\s*:\\s*"[^"]{0,200}${NAME}"`;
const MEMBERS = '("([^"\\\\]|\\\\.){0,200}"|[^{}"]){0,100}';
/** A large body is searched in parts of so many bytes, which overlap by more than a field's name and value. */
const PART = 262_144;
const OVERLAP = 1_024;
/** So many characters tell the format of a field's value. */
const START = 80;
/** How deep fields within fields are searched. */
const DEPTH = 4;

interface Format {
  /** Matches a password field that has a value. */
  secret: string;
  /** Matches what comes before a field's value, and that value. */
  values?: RegExp;
  decode?(value: string): string;
}

const JSON_TEXT: Format = {
  secret: `${NAME}"${FILLED}|${NAMED}${MEMBERS}"value"${FILLED}|"value"${FILLED}${MEMBERS}${NAMED}`,
  values: /([:,[]\s*")((?:[^"\\]+|\\.?)*)/g,
  decode: (value) => value.replace(/\\(?:[nrt]|u00(\w\w)|(.))/g, (_, code = "20", own) => own ?? character(_, code)),
};
const URL_ENCODED: Format = {
  secret: `${NAME}=[^&]`,
  values: /(=)([^&]*)/g,
  decode: (value) => value.replaceAll("+", " ").replace(/%(\w\w)/g, character),
};
const MULTIPART: Format = {
  secret: `${NAME}"\r\n\r\n[^\r]`,
  values: /(\r\n\r\n)(.*?)(?=\r\n--|$)/gs,
};

/** By how their text begins. A string without a Content-Type is sent as text/plain, whatever it is. */
const BY_START: [RegExp, Format][] = [
  [/^\s*[{[]/, JSON_TEXT],
  [/^\s*</, { secret: `<[\\w:]*${NAME}(\\s[^<>]*[^<>/])?>\\s*([^<\\s]|<!\\[)` }],
  [/^\s*mutation\b/, { secret: `${NAME}\\s*:\\s*"[^"]` }],
  [/^[\w%.[\]-]+=[^\s&]*&/, URL_ENCODED],
];

function character(_: string, hex: string): string {
  return String.fromCharCode(Number.parseInt(hex, 16));
}

function formatOf(start: string, type = ""): Format | undefined {
  if (/urlencoded/i.test(type)) return URL_ENCODED;
  if (/form-data/i.test(type)) return MULTIPART;
  // A page or an image may show a password, but has no fields.
  return /html|svg/i.test(type) ? undefined : BY_START.find(([begins]) => begins.test(start))?.[1];
}

function isIn(text: string, format: Format | undefined, depth = DEPTH): boolean {
  if (format === undefined || !HINT.test(text)) return false;
  if (new RegExp(format.secret, "i").test(text)) return true;
  if (format.values === undefined || depth === 0) return false;
  for (const [, , encoded = ""] of text.matchAll(format.values)) {
    if (!HINT.test(encoded)) continue;
    const value = format.decode?.(encoded) ?? encoded;
    if (isIn(value, formatOf(value), depth - 1)) return true;
  }
  return false;
}

/** The start of the value in which a part ends, if any. It tells the next part which format it goes on with. */
function unfinished(part: string, { values }: Format): string {
  for (const match of values ? part.matchAll(values) : [])
    if (match.index + match[0].length === part.length) return `${match[0].slice(0, START)}_`;
  return "";
}

/** For a request whose body is not a Blob. */
export function showsPassword({ headers, body = "" }: StoredRequest): boolean {
  const text = typeof body === "string" ? body : new TextDecoder().decode(body as ArrayBuffer);
  return isIn(text, formatOf(text, headers["content-type"]));
}

export async function hasPassword(request: StoredRequest): Promise<boolean> {
  const { headers, body = "" } = request;
  // Under jsdom and happy-dom, neither `instanceof` nor the tag tells every Blob.
  if (typeof body === "string" || !("size" in body)) return showsPassword(request);
  const format = formatOf(await body.slice(0, OVERLAP).text(), headers["content-type"]);
  for (let at = 0, before = ""; format && at < body.size; at += PART) {
    const text = await body.slice(at, at + PART + OVERLAP).text();
    // The cut may have parted a quote from its backslash.
    const part = before ? before + text.replace(/^\\*"/, "") : text;
    if (isIn(part, format)) return true;
    before = unfinished(part, format);
  }
  return false;
}
