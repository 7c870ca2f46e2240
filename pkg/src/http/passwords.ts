// Finds a password among the fields of a body. It searches the text, because a closing page can't wait for a parser.
import type { StoredRequest } from "../types/http.js";

/** How the name of such a field ends. */
const NAME = "(pass(word|wd|phrase)|pwd)(\\d|(_|]\\[|%5D%5B)?(confirm\\w*|new|old|first|repeat))?(]|%5D)?";
/** A large body is searched in parts of so many bytes, which overlap by more than a field's name. */
const PART = 262_144;
const OVERLAP = 256;

/** What a field with a value looks like. Inside a JSON string, the quotes would be escaped. */
function patternOf(type: string, start: string): RegExp | undefined {
  if (/urlencoded/i.test(type)) return new RegExp(`${NAME}=[^&]`, "i");
  if (/form-data/i.test(type)) return new RegExp(`${NAME}"\r\n\r\n[^\r]`, "i");
  // A string without a Content-Type is sent as text/plain, also if it is JSON.
  return /^\s*[{[]/.test(start) ? new RegExp(`${NAME}"\\s*:\\s*("[^"]|[\\d{])`, "i") : undefined;
}

/** For a request whose body is not a Blob. */
export function showsPassword({ headers, body = "" }: StoredRequest): boolean {
  const text = typeof body === "string" ? body : new TextDecoder().decode(body as ArrayBuffer);
  return patternOf(`${headers["content-type"]}`, text)?.test(text) === true;
}

export async function hasPassword(request: StoredRequest): Promise<boolean> {
  const { headers, body = "" } = request;
  // Under jsdom and happy-dom, neither `instanceof` nor the tag tells every Blob.
  if (typeof body === "string" || !("size" in body)) return showsPassword(request);
  const pattern = patternOf(`${headers["content-type"]}`, await body.slice(0, OVERLAP).text());
  for (let at = 0; pattern && at < body.size; at += PART)
    if (pattern.test(await body.slice(at, at + PART + OVERLAP).text())) return true;
  return false;
}
