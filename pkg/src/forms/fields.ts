// What a stored form holds, and which page it was on.
import { endsOf } from "../http/multipart.js";
import type { StoredRequest } from "../types/http.js";
import { safely } from "../util/errors.js";

/** In a multipart body, `range` has the offsets of the value. */
export type Field = [name: string, value: string | File, range?: [start: number, end: number]];

/** The headers of a part end within so many bytes. */
const HEAD = 4_096;
const TOKEN = /([cx]srf[-_]?(middleware)?(token)?|(authenticity_|verification|^_|\[_)token)\]?$/i;

/** Whether a field, header or meta tag of this name holds a CSRF token. */
export const isToken = (name: string): boolean => TOKEN.test(name);

export const isSecret = (name: string): boolean =>
  /pass|pwd|secret|token|[cx]srf|nonce|jwt|session|credential|authoriz|cv[cv]|card|key\b|(\b|_)(pw|pin|otp|auth)(\b|_|\d)/i.test(
    name,
  );

export const typeOf = ({ headers }: StoredRequest): string => new Headers(headers).get("content-type") ?? "";

export const isForm = (request: StoredRequest): boolean => /form-(urlencoded|data)/i.test(typeOf(request));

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

/** Of a form or of JSON. A file is a slice of the body, so it is not read into memory. */
export async function fieldsOf(request: StoredRequest): Promise<Field[]> {
  const [type, body] = [typeOf(request), new Blob([request.body ?? ""])];
  const boundary = /boundary="?([^";]+)/i.exec(type)?.[1];
  if (boundary) return partsOf(body, boundary);
  if (isForm(request)) return [...new URLSearchParams(await body.text())];
  return (/json|text\/plain/.test(type) && valuesOf(await body.text())) || [];
}

async function partsOf(body: Blob, boundary: string): Promise<Field[]> {
  const fields: Field[] = [];
  let [from = 0, ...ends] = await endsOf(boundary, body);
  for (const next of ends) {
    const [head = ""] = (await body.slice(from, from + HEAD).text()).split("\r\n\r\n");
    const range: Field[2] = [from + new Blob([head, "\r\n\r\n"]).size, next - `\r\n--${boundary}`.length];
    const [name = "", file, type = ""] = [/ name="(.*?)"/, /filename="(.*?)"/, /^content-type: (.*)/im].map(
      (pattern) => pattern.exec(head)?.[1],
    );
    const value = body.slice(...range);
    fields.push([name, file === undefined ? await value.text() : new File([value], file, { type }), range]);
    from = next;
  }
  return fields;
}
