// What a server's HTML has: its forms, tokens and messages, in one pass. The browser's parser is missing in a worker.
import { Parser } from "htmlparser2";
import { USER_TAG } from "../../shared/request/credentials.js";
import { type Field, isToken, valuesOf } from "./fields.js";

export interface Control {
  name: string;
  value: string;
  type: string;
}

export interface Form {
  /** The URLs that it or its buttons submit to, as they are written. */
  actions: string[];
  controls: Control[];
}

/** A block of text that the user would see. Pages use "alert" for good and bad news alike. */
export interface Message {
  text: string;
  kind: "error" | "alert" | "heading" | undefined;
  /** Of the field that an error is about. */
  label?: Pick<Message, "text"> | undefined;
  form?: Form | undefined;
  /** It is a label, a button or a link, or it is outside the page's main text. */
  isAside?: boolean | undefined;
}

export interface Html {
  isFragment: boolean;
  /** The rest of the source was not read. */
  isTooDeep: boolean;
  user?: string;
  /** The encoding in which its forms are submitted. */
  charset?: string | undefined;
  /** Without those that only read, such as a search. */
  forms: Form[];
  /** The controls outside of any form. */
  loose: Control[];
  /** Those for the whole page come first. */
  tokens: Field[];
  messages: Message[];
}

type Attributes = Record<string, string>;

/** An open element, with what it inherits from those around it. */
interface Scope {
  message: Message;
  form?: Form;
  label?: Message["label"];
  textarea?: Control;
  isHidden?: boolean;
  isAside?: boolean;
  /** It is inside a link or a button. */
  isInLink?: boolean;
  /** How many labels, and how many errors without one, there were at its start. */
  labelCount: number;
  errorCount: number;
}

/** The parser's work for each tag grows with its depth. */
const DEEPEST = 1_024;
const ACTION = /^((form)?action|(data-)?hx-(post|put|patch|delete|action))$/;
const NO_MESSAGE = /^(title|script|style|noscript|textarea|select)$/;
const ASIDE = /^(nav|footer|aside|label|button)$/;
const INLINE = /^(a|abbr|b|bdi|code|em|i|mark|q|small|span|strong|sub|sup|time|u|wbr)$/;

export const collapsed = (text: string): string => text.replace(/\s+/g, " ").trim();

const attributesLike = (attributes: Attributes, pattern: RegExp): string[] =>
  Object.entries(attributes).flatMap(([name, value]) => (pattern.test(name) ? [value] : []));

function kindOf(tag: string, attributes: Attributes, { form, message }: Scope): Message["kind"] {
  const words = attributesLike(attributes, /^(class|id|role)$/).join(" ");
  if (/error|invalid|alert-danger/i.test(words)) return "error";
  if (/danger|text-red/.test(words)) return form ? "error" : "alert";
  if (/success|alert|flash/i.test(words)) return "alert";
  return !message.kind && /^h[1-3]$/.test(tag) ? "heading" : undefined;
}

export function readHtml(source: string): Html {
  const isFragment = !/<(!doctype|html|body)\b/i.test(source);
  const html: Html = { isFragment, isTooDeep: false, forms: [], loose: [], tokens: [], messages: [] };
  const hidden: Field[] = [];
  const readingForms = new Set<Form>();
  const messages = new Set<Message>();
  const withPlainText = new Set<Message>();
  const labels: Message["label"][] = [];
  const unlabelled: Message[] = [];
  const around: Scope[] = [];
  let scope: Scope = { message: { text: "", kind: undefined }, labelCount: 0, errorCount: 0 };

  const noteFields = (tag: string, attributes: Attributes): void => {
    const { name = "", value = "", content = "", type = "", method = "" } = attributes;
    const actions = attributesLike(attributes, ACTION);
    if (tag === "form") {
      scope.form = { actions: actions.length > 0 ? [] : [""], controls: [] };
      html.forms.push(scope.form);
      if (/^(get|dialog)$/i.test(method)) readingForms.add(scope.form);
    }
    scope.form?.actions.push(...actions);
    if (tag === "meta") html.tokens.push([name, content]);
    if (tag === "meta" && name === USER_TAG) html.user = content;
    for (const header of attributesLike(attributes, /hx-headers/).flatMap((json) => valuesOf(json) ?? []))
      html.tokens.push(header);
    if (!name || !/^(input|textarea|select|button)$/.test(tag)) return;
    const control = { name, value, type: tag === "button" ? "submit" : type.toLowerCase() };
    (scope.form?.controls ?? html.loose).push(control);
    if (control.type === "hidden") hidden.push([name, value]);
    if (tag === "textarea") scope.textarea = control;
  };

  const beginText = (tag: string, attributes: Attributes): void => {
    scope.isHidden ||=
      NO_MESSAGE.test(tag) || "hidden" in attributes || /display:\s*none/.test(attributes["style"] ?? "");
    scope.isInLink ||= tag === "a" || tag === "button";
    scope.isAside ||= ASIDE.test(tag);
    scope.label = tag === "label" ? { text: "" } : undefined;
    if (scope.label) labels.push(scope.label);
    const kind = scope.isInLink ? undefined : kindOf(tag, attributes, scope);
    const isBlock = !INLINE.test(tag);
    if (isBlock) scope.message.text += " ";
    if (kind || ASIDE.test(tag) || (isBlock && !scope.message.kind))
      scope.message = { text: "", kind, form: scope.form, isAside: scope.isAside };
    if (kind === "error") unlabelled.push(scope.message);
  };

  const parser = new Parser({
    onopentag(tag, attributes): void {
      html.isTooDeep = around.push(scope) > DEEPEST;
      if (html.isTooDeep) parser.pause();
      scope = { ...scope, labelCount: labels.length, errorCount: unlabelled.length };
      noteFields(tag, attributes);
      beginText(tag, attributes);
    },
    ontext(text): void {
      if (scope.textarea) scope.textarea.value += text;
      if (scope.label) scope.label.text += text;
      if (scope.isHidden) return;
      scope.message.text += text;
      if (!/[\p{L}\p{N}\p{So}]/u.test(text)) return;
      messages.add(scope.message);
      if (!scope.isInLink) withPlainText.add(scope.message);
    },
    onclosetag(tag): void {
      // An error gets the only label of the nearest part of its form that has any.
      const count = labels.length - scope.labelCount;
      const label = count === 1 && scope.form && tag !== "form" ? labels.at(-1) : undefined;
      if (count > 0) for (const error of unlabelled.splice(scope.errorCount)) error.label = label;
      if (scope.label) scope.label.text = collapsed(scope.label.text).replace(/[ :*]{1,4}$/, "");
      scope = around.pop() ?? scope;
    },
  });
  parser.end(source);
  for (const message of messages) {
    message.text = collapsed(message.text);
    message.isAside ||= !withPlainText.has(message);
    // A red link is no error.
    if (message.kind === "error" && !withPlainText.has(message)) message.kind = "alert";
  }
  return {
    ...html,
    forms: html.forms.filter((form) => !readingForms.has(form) || form.actions.length > 1),
    tokens: [...html.tokens, ...hidden].filter(([name, value]) => isToken(name) && value),
    messages: [...messages],
  };
}
