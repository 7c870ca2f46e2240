// A row of `unsent` as its user needs it. `lastError` is for developers, so it only selects the words.
import type { Row } from "../fetch/host.js";
import { type Field, isSecret, valuesOf } from "../forms/fields.js";
import type { UnsentState } from "../types/unsent.js";
import { safely } from "../util/errors.js";
import { REFUSED } from "../util/forms-hook.js";

const WAITS: [UnsentState, RegExp][] = [
  ["signIn", /sign.in|answered 401/],
  ["forbidden", /answered 4(03|19)/],
  ["failing", /answered (5|408|429)|pause/],
  ["offline", /reached|offline|took longer|broke off|portal|failing/],
];

const clipped = (text: string, most: number): string => (text.length > most ? `${text.slice(0, most)}…` : text);

/** `ahead`: the state of the row that it waits for. */
export function stateOf({ state, running, lastError, mayBeApplied, headers }: Row, ahead?: string): UnsentState {
  const [error, status] = [lastError ?? "", Number(headers["HttpStatus"])];
  if (state === "failed") {
    if (!mayBeApplied || error.includes(REFUSED)) return "refused";
    return !(status >= 400) || error.includes("redirect") ? "unsure" : status < 500 ? "refused" : "failing";
  }
  if (!navigator.onLine) return "offline";
  if (running) return "sending";
  if (ahead) return ahead === "offline" || ahead === "signIn" ? ahead : "behind";
  return WAITS.find(([, pattern]) => pattern.test(error))?.[0] ?? "behind";
}

/** The name and the text of each field that is neither empty nor secret. */
export const textsOf = (fields: Iterable<Field>): [string, string][] =>
  [...fields]
    .map(([name, value]): [string, string] => [name, ((value as File).name ?? value).replace(/\s+/g, " ").trim()])
    .filter(([name, text]) => text && !isSecret(name));

export function labelOf({ body: { url, method } }: Row, fields: Field[], deletion: string): string {
  // Frameworks add these fields, and a long word with a digit is a token or an id.
  const values = textsOf(fields)
    .filter(([name, text]) => !/^(_|(utf8|commit|next|id)$)/.test(name) && !/^(?=.*\d)[\w+/=.-]{32,}$/.test(text))
    .map(([, text]) => clipped(text, 60));
  const isDelete = /delete/i.test(method + fields.find(([name]) => name === "_method"));
  return (isDelete ? `${deletion} ` : "") + (values.slice(0, 2).join(", ") || new URL(url).pathname);
}

/** Why a request was refused, from an answer in JSON, HTML or plain text. */
export function reasonOf({ headers: { HttpBody: body, HttpStatus: status }, lastError }: Row): string {
  // A callback has failed the request, in its own words.
  if (body === undefined) return String(lastError).replace(/^\w+Error: /, "");
  const lines = valuesOf(body)?.map(([name, value]) =>
    `${name}: ${value}`.replace(/^((errors?|message|detail)\b[.:] ?|: )+/, ""),
  );
  // `lastError` quotes any answer but a page.
  const text = lines?.join("\n") ?? (lastError?.includes(body.trim().slice(0, 50)) ? body : safely(() => textIn(body)));
  return clipped(text?.trim() || (status === "200" ? "" : `HTTP ${status}`), 500);
}

const CHARACTERS: Record<string, string> = { lt: "<", gt: ">", amp: "&", quot: '"', nbsp: " " };

/** Only the start of a page is stored, so it may end within a tag. */
const textIn = (html: string): string =>
  html
    .replace(/(<(head|script|style)\b.*?(<\/\2>|$)|<[^>]*>?|\s)+/gis, " ")
    .replace(/&(#?)(\w+);/g, (entity, isNumber, name) =>
      isNumber ? String.fromCodePoint(Number(`0${name}`)) : (CHARACTERS[name] ?? entity),
    );
