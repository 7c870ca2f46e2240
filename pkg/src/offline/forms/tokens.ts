// Puts a page's CSRF token wherever a form had the old one. Every other byte stays as it is.
//
// The token comes from a hidden field of the same form, or else from the page's first token: a hidden field, a meta tag or `hx-headers`.
// For a header, the cookie that is named after it comes last, except for `FROM_COOKIE`. If the page has no token, visit.ts loads other pages.
import { safely } from "../../shared/errors.js";
import { isForm, isToken } from "./fields.js";
import type { Html } from "./html.js";
import { formIn, type Submission } from "./submission.js";

/** axios and Angular copy this header from a cookie, whose value may differ from the page's token. */
const FROM_COOKIE = "x-xsrf-token";

/** A name that `isToken` does not know is renewed only from the same hidden field of the same form. */
export const mayBeToken = (name: string): boolean => isToken(name) || /^(form_?)?token$|nonce$/i.test(name);

export const hasToken = ({ fields, request: { url, headers } }: Submission): boolean =>
  [...fields, ...new URL(url).searchParams, ...Object.entries(headers)].some(([name]) => mayBeToken(name));

type TokenFor = (name: string) => string | undefined;

/** The names of a form's tokens that only a page can renew. */
export async function pageTokensOf({ fields, request: { url, headers } }: Submission): Promise<string[]> {
  const names = [...fields, ...new URL(url).searchParams].map(([name]) => name).filter(isToken);
  for (const name of Object.keys(headers).filter(isToken)) if (!(await cookieFor(name))) names.push(name);
  return names;
}

/** Changes `headers`, and returns the URL and the body. */
export async function renewTokens(headers: Headers, sent: Submission, html: Html): Promise<[string, BodyInit | null]> {
  const tokenFor = tokensOf(html, sent);
  for (const name of Object.keys(sent.request.headers).filter(isToken)) {
    const cookie = await cookieFor(name);
    const token = (name === FROM_COOKIE && cookie) || tokenFor(name) || cookie;
    if (token) headers.set(name, token);
  }
  const url = sent.request.url.replace(/\?([^#]*)/, (_, query: string) => `?${inPairs(query, tokenFor)}`);
  return [url, await bodyOf(sent, tokenFor)];
}

function tokensOf(html: Html, sent: Submission): TokenFor {
  // In Rails, the token of another form is valid only for that form.
  const own = formIn(html, sent) ?? [];
  return (name): string | undefined =>
    (mayBeToken(name) && own.find((control) => control.name === name && control.type === "hidden")?.value) ||
    (isToken(name) ? (html.tokens[0]?.[1] as string | undefined) : undefined);
}

/** The cookie that is named after a header, as `csrftoken` or `shop_csrftoken` is after `X-CSRFToken`. */
async function cookieFor(header: string): Promise<string | undefined> {
  const letters = (name: string): string => name.toLowerCase().replace(/^x-|[-_]/g, "");
  const cookies = globalThis.document
    ? [...document.cookie.matchAll(/([^; =]+)=([^;]*)/g)].map(([, name, value]) => ({ name, value }))
    : ((await globalThis.cookieStore?.getAll()) ?? []);
  const { value } = cookies.find(({ name = "" }) => letters(name).endsWith(letters(header))) ?? {};
  return value && safely(() => decodeURIComponent(value));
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
  if (!fields.some(([name]) => mayBeToken(name))) return request.body ?? null;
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
