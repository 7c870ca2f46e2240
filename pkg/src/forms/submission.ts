// A submitted form, and how to recognise it in a page.
import type { StoredRequest } from "../types/http.js";
import { safely } from "../util/errors.js";
import { type Field, fieldsOf, isToken, pageOf } from "./fields.js";
import { type Control, collapsed, type Form, type Html } from "./html.js";

export interface Submission {
  readonly request: StoredRequest;
  readonly page: string;
  readonly fields: Field[];
}

export const submissionOf = async (request: StoredRequest): Promise<Submission> => ({
  request,
  page: pageOf(request),
  fields: await fieldsOf(request),
});

/** Without the query, a slash at the end, and Java's ";jsessionid". */
const pathOf = (url: string, base?: string): string | undefined =>
  safely(() => new URL(url, base).href.replace(/\/?([;?#].*)?$/, ""));

export const isSamePath = (absolute: string, other: string, base?: string): boolean =>
  pathOf(absolute) === pathOf(other, base);

/** Laravel's token has 40 letters and digits, and its cookie is encrypted JSON. */
export const isForLaravel = ({ fields, request: { headers } }: Submission): boolean =>
  fields.some(([name]) => name === "_token") ||
  /^[a-z\d]{40}$/i.test(headers["x-csrf-token"] ?? "") ||
  /^eyJpdiI6/.test(headers["x-xsrf-token"] ?? "");

const isEditable = ({ type }: Control): boolean => type !== "hidden" && type !== "submit";

/** Whether these controls could have produced the submission. A script may add fields, and an empty checkbox sends none. */
export function hasFields({ fields }: Submission, controls: Control[]): boolean {
  const sent = new Set(fields.map(([name]) => name).filter((name) => !isToken(name)));
  const editable = controls.filter(isEditable);
  if (editable.some(({ name }) => sent.has(name))) return true;
  // The buttons of a list differ only in their hidden values.
  const isSent = ({ name, value, type }: Control): boolean =>
    isToken(name) || type !== "hidden" || fields.some((field) => field[0] === name && field[1] === value);
  return (
    editable.every(({ type }) => type === "checkbox" || type === "radio") &&
    controls.every(isSent) &&
    (sent.size === 0 || controls.some(({ name }) => sent.has(name)))
  );
}

/** The same form in a page. htmx puts an answer into the form's page, whose URL is then the base. */
export function formIn(html: Html, sent: Submission): Form | undefined {
  const { url, headers } = sent.request;
  const bases = headers["hx-request"] && !headers["hx-boosted"] ? [sent.page] : [url, sent.page];
  const isTarget = (action: string): boolean => bases.some((base) => isSamePath(url, action, base));
  return html.forms.find(({ actions, controls }) => actions.some(isTarget) && hasFields(sent, controls));
}

/** How many of the submitted texts the same form shows in a page. */
export function echoesIn(html: Html, sent: Submission): number {
  const isEcho = ({ name, value, type }: Control): boolean =>
    !/hidden|submit|checkbox|radio/.test(type) &&
    value !== "" &&
    sent.fields.some((field) => field[0] === name && collapsed(String(field[1])) === collapsed(value));
  return formIn(html, sent)?.controls.filter(isEcho).length ?? 0;
}
