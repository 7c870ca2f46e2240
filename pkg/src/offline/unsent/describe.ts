// A row of `unsent` as its user needs it. `lastError` is for developers, so `reason` selects the words.
import type { Row } from "../fetch/host.js";
import { type Field, valuesOf } from "../forms/fields.js";
import { isForbidden } from "../http/answer.js";
import type { Reason } from "../../broker/index.js";
import type { UnsentState } from "../types/unsent.js";
import { destinationOf, reasonField } from "../../broker/add-on.js";
import { safely } from "../../shared/errors.js";
import type { Entry } from "../util/forms-hook.js";
import { textsOf } from "./values.js";

const WAITS: Partial<Record<Reason["kind"], UnsentState>> = {
  signIn: "signIn",
  failing: "failing",
  paused: "failing",
  unanswered: "offline",
  portal: "offline",
  outage: "offline",
};

const clipped = (text: string, most: number): string => (text.length > most ? `${text.slice(0, most)}…` : text);

/** Until the engine has loaded, the row of an older record has no reason. */
export const withStoredReason = (row: Row): Row => ({
  ...row,
  ...reasonField(row, row.state === "failed" ? row.headers : undefined),
});

/** `ahead`: the state of the row that it waits for. `outages`: from `outageStates`. */
export function stateOf(row: Row, ahead: string | undefined, outages: Map<string, UnsentState>): UnsentState {
  const kind = row.reason?.kind;
  if (kind === "superseded") return kind;
  if (row.state === "failed") {
    if (!row.mayBeApplied || kind === "refused") return "refused";
    return kind === "failing" ? kind : "unsure";
  }
  if (!navigator.onLine) return "offline";
  if (row.running) return "sending";
  if (ahead) return ahead === "offline" || ahead === "signIn" ? ahead : "behind";
  return (kind === "outage" && outages.get(destinationOf(row))) || waitOf(row);
}

/** By origin, what its requests have met. Those that its outage holds back wait for the same. */
export function outageStates(rows: Row[]): Map<string, UnsentState> {
  const states = new Map<string, UnsentState>();
  for (const row of rows) {
    if (row.state === "failed" || row.reason?.kind === "outage") continue;
    const state = waitOf(row);
    // "forbidden" is about one request.
    if (state !== "behind" && state !== "forbidden") states.set(destinationOf(row), state);
  }
  return states;
}

function waitOf({ reason }: Row): UnsentState {
  const state = reason && WAITS[reason.kind];
  if (state) return state;
  const status = reason?.status ?? 0;
  if (status === 401) return "signIn";
  if (isForbidden(status)) return "forbidden";
  return status >= 500 || status === 408 || status === 429 ? "failing" : "behind";
}

export function labelOf({ row, fields, note }: Entry, deletion: string): string {
  // Frameworks add these fields, and a long word with a digit is a token or an id.
  const isTyped = ([name, text]: [string, string]): boolean =>
    (note ? name === note.typed : !/^(_|(utf8|commit|next|id)$)/.test(name)) && !/^(?=.*\d)[\w+/=.-]{32,}$/.test(text);
  const values = textsOf(fields)
    .filter(isTyped)
    .map(([, text]) => clipped(text, 60));
  const subject = values.slice(0, 2).join(", ") || new URL(row.body.url).pathname;
  if (note?.action) return `${note.action}: ${subject}`;
  const isDelete = /delete/i.test(row.body.method + fields.find(([name]) => name === "_method"));
  return isDelete ? `${deletion} ${subject}` : subject;
}

/** Why a request was refused, from an answer in JSON, HTML or plain text. */
export function reasonOf({ headers: { HttpBody: body, HttpStatus: status }, lastError, reason }: Row): string {
  // A callback has failed the request, in its own words. Any `HttpBody` is then from before a retry.
  if (body === undefined || reason?.kind === "thrown") return String(lastError);
  const text = linesOfJson(body)?.join("\n") ?? (reason?.isPage ? textIn(body) : body);
  return text.trim() || (status === "200" ? "" : `HTTP ${status}`);
}

/** The field and the message of a validation error. Its other members are for programs, and one repeats the input. */
const FIELD_ERROR = /"loc":\s*\[[^\]]*\],\s*"msg":\s*"(?:[^"\\]|\\.)*"/g;

/** `loc` begins with the part of the request that has the field. */
function withoutCodes(_: string, value: { loc?: unknown; msg?: unknown } | null): unknown {
  if (!Array.isArray(value?.loc) || !value.msg) return value;
  return `${value.loc.join(".").replace(/^(body|query|path)(\.|$)/, "")}: ${value.msg}`;
}

/** Gives undefined for any other text. */
function linesOfJson(json: string): string[] | undefined {
  const read = (text: string): Field[] | undefined =>
    safely(() => valuesOf(JSON.stringify(JSON.parse(text, withoutCodes))));
  // Only the start of a long answer is stored.
  const found = json.match(FIELD_ERROR)?.map((members) => `{${members}}`);
  return (read(json) ?? (found && read(`[${found}]`)))?.map(([name, value]) =>
    `${name}: ${value}`.replace(/^((errors?|message|detail)\b[.:] ?|: )+/, ""),
  );
}

/** `forms` knows every entity. Its table alone is larger than this entry. */
const CHARACTERS: Record<string, string> = { lt: "<", gt: ">", amp: "&", quot: '"', nbsp: " ", szlig: "ß" };
/** The code points of the combining marks that follow a letter in an entity's name, as in `&ouml;`. */
const ACCENTS: Record<string, number> = {
  grave: 768,
  acute: 769,
  circ: 770,
  tilde: 771,
  uml: 776,
  ring: 778,
  caron: 780,
  cedil: 807,
};

function characterOf(entity: string, first: string, rest: string): string {
  const decode = (): string =>
    first === "#" ? String.fromCodePoint(Number(`0${rest}`)) : first + String.fromCodePoint(ACCENTS[rest] as number);
  return CHARACTERS[first + rest] ?? safely(decode) ?? entity;
}

/** Only the start of a page is stored, so it may end within a tag. */
const textIn = (html: string): string =>
  html
    .replace(/(<(head|script|style)\b.*?(<\/\2>|$)|<[^>]*>?|\s)+/gis, " ")
    .replace(/&(.)(\w+);/g, characterOf)
    .normalize();
