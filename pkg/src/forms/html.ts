// What a server's HTML says: its forms, tokens and messages. The browser's parser is missing in a worker.
import { parseDocument } from "htmlparser2";
import { type Field, isToken, valuesOf } from "./fields.js";

/** An element has a `name`, and text has `data`. */
interface Node {
  type: string;
  parent: Node | null;
  name?: string;
  attribs?: Record<string, string>;
  children?: Node[];
  data?: string;
}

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

/** Text that the user would see. Pages use "alert" for good and bad news alike. */
export interface Message {
  text: string;
  kind: "error" | "success" | "alert" | undefined;
  /** Of the field that an error is about, or "". */
  label: string;
}

export interface Html {
  isFragment: boolean;
  user: string | undefined;
  /** Without those that only read, such as a search. */
  forms: Form[];
  /** The controls outside of any form. */
  loose: Control[];
  /** Those for the whole page come first. */
  tokens: Field[];
  messages: Message[];
}

export const USER_TAG = "pocket-broker-user";

const ACTION = /^((form)?action|(data-)?hx-(post|put|patch|delete|action))$/;
const NO_MESSAGE = /^(head|title|script|style|noscript|textarea|select|button|label)$/;

const attribute = (node: Node, name: string): string => node.attribs?.[name] ?? "";
const descendants = (node: Node): Node[] => [node, ...(node.children ?? []).flatMap(descendants)];
const ancestors = ({ parent }: Node): Node[] => (parent ? [parent, ...ancestors(parent)] : []);
const named = (nodes: Node[], name: string): Node[] => nodes.filter((node) => node.name === name);
const isInForm = (node: Node): boolean => named(ancestors(node), "form").length > 0;
export const collapsed = (text: string): string => text.replace(/\s+/g, " ").trim();
const textOf = (nodes: Node[]): string =>
  collapsed(nodes.map(({ type, data }) => (type === "text" ? data : "")).join(" "));

export function readHtml(source: string): Html {
  const nodes = descendants(parseDocument(source));
  const metas = named(nodes, "meta").map((meta): [string, string] => [
    attribute(meta, "name"),
    attribute(meta, "content"),
  ]);
  const headers = nodes.flatMap((node) => attributesLike(node, /hx-headers/).flatMap((json) => valuesOf(json) ?? []));
  const hidden = controlsOf(nodes)
    .filter(({ type }) => type === "hidden")
    .map(({ name, value }): Field => [name, value]);
  return {
    isFragment: !/<(!doctype|html|body)\b/i.test(source),
    user: new Map(metas).get(USER_TAG),
    forms: named(nodes, "form").flatMap((form) => formOf(form) ?? []),
    loose: controlsOf(nodes.filter((node) => !isInForm(node))),
    tokens: [...metas, ...headers, ...hidden].filter(([name, value]) => isToken(name) && value),
    messages: messagesOf(nodes),
  };
}

const attributesLike = ({ attribs = {} }: Node, pattern: RegExp): string[] =>
  Object.entries(attribs).flatMap(([name, value]) => (pattern.test(name) ? [value] : []));

function formOf(form: Node): Form | undefined {
  const nodes = descendants(form);
  const actions = nodes.flatMap((node) => attributesLike(node, ACTION));
  if (attributesLike(form, ACTION).length === 0) actions.push("");
  const onlyReads = /^(get|dialog)$/i.test(attribute(form, "method")) && actions.length === 1;
  return onlyReads ? undefined : { actions, controls: controlsOf(nodes) };
}

const controlsOf = (nodes: Node[]): Control[] =>
  nodes
    .filter((node) => /^(input|textarea|select|button)$/.test(node.name ?? "") && attribute(node, "name"))
    .map((node) => ({
      name: attribute(node, "name"),
      value: node.name === "textarea" ? textOf(descendants(node)) : attribute(node, "value"),
      type: node.name === "button" ? "submit" : attribute(node, "type").toLowerCase(),
    }));

function kindOf(element: Node): Message["kind"] {
  const words = attributesLike(element, /^(class|id|role)$/).join(" ");
  // Outside a form, red text is often a link that deletes.
  if (/error|invalid|alert-danger/i.test(words) || (/danger|text-red/.test(words) && isInForm(element))) return "error";
  if (/success/i.test(words)) return "success";
  return /alert|flash/i.test(words) ? "alert" : undefined;
}

const hidesText = (element: Node): boolean =>
  NO_MESSAGE.test(element.name ?? "") ||
  "hidden" in (element.attribs ?? {}) ||
  /display:\s*none/.test(attribute(element, "style"));

function messagesOf(nodes: Node[]): Message[] {
  const groups = new Map<Node, Node[]>();
  for (const node of nodes.filter((each) => textOf([each]))) {
    const around = ancestors(node);
    const owner = around.find(kindOf) ?? node;
    if (!around.some(hidesText)) groups.set(owner, [...(groups.get(owner) ?? []), node]);
  }
  return [...groups].map(([owner, texts]): Message => {
    const kind = kindOf(owner);
    return { text: textOf(texts), kind, label: kind === "error" ? labelOf(owner) : "" };
  });
}

/** The only label of the nearest part of the form that has any. */
function labelOf(error: Node): string {
  const [label, another] =
    ancestors(error)
      .filter(isInForm)
      .map((part) => named(descendants(part), "label"))
      .find((labels) => labels.length > 0) ?? [];
  return label && !another ? textOf(label.children ?? []).replace(/[\s:*]+$/, "") : "";
}
