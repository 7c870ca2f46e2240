// A submitted form, and how to recognise it in a page.
import { isForbidden } from "../http/answer.js";
import type { StoredRequest } from "../../shared/types/request.js";
import type { Reason } from "../../broker/index.js";
import { safely } from "../../shared/errors.js";
import { type Field, fieldsOf, isToken, pageOf } from "./fields.js";
import { type Control, collapsed, type Html } from "./html.js";

export interface Submission {
  readonly request: StoredRequest;
  readonly page: string;
  readonly fields: Field[];
  /** By name, the values of `fields` with their white space collapsed. It has no tokens. */
  readonly values: Map<string, Set<string>>;
  /** Its last attempt got a 403 or 419. */
  readonly wasForbidden: boolean;
}

export async function submissionOf(request: StoredRequest, last?: Reason): Promise<Submission> {
  const fields = await fieldsOf(request);
  const values = new Map<string, Set<string>>();
  for (const [name, value] of fields)
    if (!isToken(name)) values.set(name, (values.get(name) ?? new Set<string>()).add(collapsed(String(value))));
  return { request, page: pageOf(request), fields, values, wasForbidden: isForbidden(last?.status ?? 0) };
}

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

const isTypedIn = ({ type }: Control): boolean => !/hidden|submit|checkbox|radio/.test(type);

const wasSent = ({ values }: Submission, { name, value }: Control): boolean =>
  values.get(name)?.has(collapsed(value)) === true;

/** Whether these controls could have produced the submission. A script may add fields, and an empty checkbox sends none. */
export function hasFields(sent: Submission, controls: Control[]): boolean {
  const hasName = ({ name }: Control): boolean => sent.values.has(name);
  const editable = controls.filter(isEditable);
  if (editable.some(hasName)) return true;
  return (
    editable.every(({ type }) => type === "checkbox" || type === "radio") &&
    // The buttons of a list differ only in their hidden values.
    controls.every((control) => isToken(control.name) || control.type !== "hidden" || wasSent(sent, control)) &&
    (sent.values.size === 0 || controls.some(hasName))
  );
}

/** The controls of the same form in a page. htmx puts an answer into the form's page, whose URL is then the base. */
export function formIn(html: Html | undefined, sent: Submission): Control[] | undefined {
  const { url, headers } = sent.request;
  const bases = headers["hx-request"] && !headers["hx-boosted"] ? [sent.page] : [url, sent.page];
  const isTarget = (action: string): boolean => bases.some((base) => isSamePath(url, action, base));
  const form = html?.forms.find(({ actions, controls }) => hasFields(sent, controls) && actions.some(isTarget));
  // htmx may replace only the inside of a form.
  const isInside = html?.isFragment && html.loose.some(({ name }) => sent.values.has(name));
  return form?.controls ?? (isInside && hasFields(sent, html.loose) ? html.loose : undefined);
}

/** How many of the submitted texts the same form shows in a page. */
export function echoesIn(html: Html | undefined, sent: Submission): number {
  const isEcho = (control: Control): boolean =>
    isTypedIn(control) && control.value.trim() !== "" && wasSent(sent, control);
  return formIn(html, sent)?.filter(isEcho).length ?? 0;
}

/** Whether the same form may want its input again. It does not if it has only buttons, or is empty beside that input. */
export function asksAgain(html: Html, sent: Submission): boolean {
  const texts = new Set(html.messages.map(({ text }) => text));
  const isListed = sent.fields.some(([, value]) => texts.has(collapsed(String(value))));
  return isListed ? echoesIn(html, sent) > 0 : (formIn(html, sent) ?? []).some(isTypedIn);
}
