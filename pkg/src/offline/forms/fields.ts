// What a stored form holds, and which page it was on.
import { endsOf } from "../http/multipart.js";
import type { StoredRequest } from "../../shared/types/request.js";
import { safely } from "../../shared/errors.js";

/** In a multipart body, `range` has the offsets of the value. */
export type Field = [name: string, value: string | File, range?: [start: number, end: number]];

/** The headers of a part end within so many bytes. */
const HEAD = 4_096;
const TOKEN = /([cx]srf[-_]?(middleware)?(token)?|(authenticity_|verification|^_|\[_)token)\]?$/i;

/** Whether a field, header or meta tag of this name holds a CSRF token. */
export const isToken = (name: string): boolean => TOKEN.test(name);

/** How the name of a secret ends, in words that spaces divide. Its start is often a model, as in `card[title]`. */
const SECRET =
  /(pass ?(word|phrase|code)|pwd|secret|token|nonce|credential|authorization|captcha response|sess(ion)? ?id|(api|access|private|secret|session|auth|form) ?key|(card|\bcc) ?(number|num|no)|credit ?card|(security|otp|pin|auth|card) code|\b((new|old|user)?pass|pw|pin|t?otp|auth|jwt|cv[cv])|^card)s?( ?(confirm|confirmation|repeat|again|first|second|answer|value))?$/i;

export function isSecret(name: string): boolean {
  const words = name.replace(/([a-z])([A-Z])/g, "$1 $2").replace(/[^a-z]+/gi, " ");
  return /(passw|[cx]srf)[\w-]{0,30}\]?$/i.test(name) || SECRET.test(words.trim());
}

export const typeOf = ({ headers }: StoredRequest): string => new Headers(headers).get("content-type") ?? "";

export const isFormType = (type: string): boolean => /form-(urlencoded|data)/i.test(type);

export const isForm = (request: StoredRequest): boolean => isFormType(typeOf(request));

/** A referrer policy may shorten the referrer, but not htmx's header. */
export const pageOf = ({ url, headers, referrer }: StoredRequest): string =>
  (headers["hx-current-url"] || referrer || url).replace(/#.*/, "");

/** The strings and numbers of a JSON text, each with the path of its keys. Undefined for any other text. */
export const valuesOf = (json: string): Field[] | undefined => safely(() => leavesOf("", JSON.parse(json)));

function leavesOf(path: string, value: unknown): Field[] {
  if (typeof value !== "object") return typeof value === "boolean" ? [] : [[path, String(value)]];
  return Object.entries(value ?? {}).flatMap(([key, inner]) =>
    leavesOf(Array.isArray(value) ? path : path ? `${path}.${key}` : key, inner),
  );
}

/** An encoding with one character for each byte. */
const LATIN = "latin1";

/** A request does not name its encoding. A script sends UTF-8 from any page, and other text is hardly ever valid UTF-8. */
function decode(bytes: BufferSource, encoding: string): string {
  const text = safely(() => new TextDecoder("utf-8", { fatal: true }).decode(bytes));
  const isUnicode = /utf/i.test(encoding);
  if (text !== undefined && isUnicode) return text;
  // A browser sends a letter that the encoding lacks as its number.
  return (text ?? new TextDecoder(isUnicode ? LATIN : encoding).decode(bytes)).replace(/&#(\d{3,6});/g, (_, code) =>
    String.fromCodePoint(code),
  );
}

/** Of a form or of JSON. A file is a slice of the body, so it is not read into memory. `encoding` is that of the form's page. */
export async function fieldsOf(
  request: StoredRequest,
  encoding: string = globalThis.document?.characterSet ?? "utf-8",
): Promise<Field[]> {
  const [type, body] = [typeOf(request), new Blob([request.body ?? ""])];
  const boundary = /boundary="?([^";]+)/i.exec(type)?.[1];
  if (boundary) return partsOf(body, boundary, encoding);
  if (isForm(request)) return pairsOf(await body.text(), encoding);
  return (/json|text\/plain/.test(type) && valuesOf(await body.text())) || [];
}

/** URLSearchParams reads only UTF-8, so each run of ASCII within a name or a value is first rewritten as that. */
function pairsOf(body: string, encoding: string): Field[] {
  const inUtf8 = body.replace(/[\w%*.+-]+/g, (run) => {
    const bytes = Uint8Array.from(unescape(run.replaceAll("+", " ")), (byte) => byte.charCodeAt(0));
    return safely(() => encodeURIComponent(decode(bytes, encoding))) ?? run;
  });
  return [...new URLSearchParams(inUtf8)];
}

async function partsOf(body: Blob, boundary: string, encoding: string): Promise<Field[]> {
  const fields: Field[] = [];
  let [from = 0, ...ends] = await endsOf(boundary, body);
  for (const next of ends) {
    const start = await body.slice(from, from + HEAD).arrayBuffer();
    const length = new TextDecoder(LATIN).decode(start).indexOf("\r\n\r\n") + "\r\n\r\n".length;
    const head = decode(start.slice(0, length), encoding);
    const range: Field[2] = [from + length, next - `\r\n--${boundary}`.length];
    const [name = "", file, type = ""] = [/ name="(.*?)"/, /filename="(.*?)"/, /^content-type: (.*)/im].map(
      (pattern) => pattern.exec(head)?.[1],
    );
    const bytes = body.slice(...range);
    const value = file === undefined ? decode(await bytes.arrayBuffer(), encoding) : new File([bytes], file, { type });
    fields.push([name, value, range]);
    from = next;
  }
  return fields;
}
