// Puts a page's CSRF token wherever a form had the old one. Every other byte stays as it is.
import { fetchSettingsOf } from "../http/to-stored-request.js";
import { isForm, isToken } from "./fields.js";
import type { Html } from "./html.js";
import { formIn, isForLaravel, type Submission } from "./submission.js";

/** axios and Angular copy this header from a cookie. */
const FROM_COOKIE = "x-xsrf-token";

type TokenFor = (name: string) => string | undefined;

export const hasToken = ({ fields, request: { url, headers } }: Submission): boolean =>
  [...fields, ...new URL(url).searchParams, ...Object.entries(headers)].some(([name]) => isToken(name));

export async function withTokens({ method, headers }: Request, sent: Submission, html: Html): Promise<Request> {
  const tokenFor = tokensOf(html, sent);
  for (const name of Object.keys(sent.request.headers)) {
    const token = (name === FROM_COOKIE && (await cookieToken())) || tokenFor(name);
    if (token) headers.set(name, token);
  }
  // Otherwise Laravel redirects after a refusal as it does after a success.
  if (isForLaravel(sent)) headers.set("accept", "application/json, text/html");
  const url = sent.request.url.replace(/\?([^#]*)/, (_, query: string) => `?${inPairs(query, tokenFor)}`);
  return new Request(url, { ...fetchSettingsOf(sent.request), method, headers, body: await bodyOf(sent, tokenFor) });
}

function tokensOf(html: Html, sent: Submission): TokenFor {
  // In Rails, the token of another form is valid only for that form.
  const own = formIn(html, sent)?.controls ?? [];
  return (name): string | undefined =>
    isToken(name)
      ? own.find((control) => control.name === name)?.value || (html.tokens[0]?.[1] as string | undefined)
      : undefined;
}

async function cookieToken(): Promise<string | undefined> {
  const value = globalThis.document
    ? /(?:^|; )XSRF-TOKEN=([^;]*)/.exec(document.cookie)?.[1]
    : (await globalThis.cookieStore?.get("XSRF-TOKEN"))?.value;
  return value && decodeURIComponent(value);
}

const inPairs = (pairs: string, tokenFor: TokenFor): string =>
  pairs.replace(/([^&=]+)=[^&]*/g, (pair, name: string): string => {
    const token = tokenFor([...new URLSearchParams(name).keys()].join());
    return token ? `${name}=${encodeURIComponent(token)}` : pair;
  });

const inJson = (json: string, tokenFor: TokenFor): string =>
  json.replace(/([{,]\s*"([\w-]+)"\s*:\s*)"(?:[^"\\]|\\.)*"/g, (member, start: string, name: string): string => {
    const token = tokenFor(name);
    return token ? start + JSON.stringify(token) : member;
  });

async function bodyOf({ request, fields }: Submission, tokenFor: TokenFor): Promise<BodyInit | null> {
  if (!fields.some(([name]) => isToken(name))) return request.body ?? null;
  const body = new Blob([request.body ?? ""]);
  const parts: BlobPart[] = [];
  let from = 0;
  for (const [name, value, range] of fields) {
    if (!range) return (isForm(request) ? inPairs : inJson)(await body.text(), tokenFor);
    const token = tokenFor(name);
    if (!token || typeof value !== "string") continue;
    parts.push(body.slice(from, range[0]), token);
    from = range[1];
  }
  return new Blob([...parts, body.slice(from)]);
}
