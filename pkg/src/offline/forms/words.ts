// What a server has said, as text for its user. Markup only orders it.
import { isSecret, valuesOf } from "./fields.js";
import type { Html, Message } from "./html.js";

/** In characters. */
const LONGEST = 5_000;

export function quote(lines: string[]): string {
  const text = [...new Set(lines)].filter(Boolean).join("\n").trim();
  // No half character is left at the end.
  return text.length > LONGEST ? `${text.slice(0, LONGEST - 1).replace(/[\ud800-\udbff]$/, "")}…` : text;
}

const withLabel = ({ label, text }: Message): string =>
  label?.text && !text.includes(label.text) ? `${label.text}: ${text}` : text;

/** The messages that `page` does not have. */
export function newMessages(messages: Message[], page: Html | undefined, textOf = withLabel): Message[] {
  const old = new Set(page?.messages.map((message) => message.kind + textOf(message)));
  return messages.filter((message) => !old.has(message.kind + textOf(message)));
}

/** Errors, alerts, the heading, the other text, and last the links and buttons. */
export function wordsIn(messages: Message[]): string {
  const textsOf = (isWanted: (message: Message) => unknown): string[] => messages.filter(isWanted).map(withLabel);
  const first = [
    ...textsOf(({ kind }) => kind === "error"),
    ...textsOf(({ kind }) => kind === "alert"),
    ...textsOf(({ kind, isAside }) => kind === "heading" && !isAside).slice(0, 1),
  ];
  const rest = new Set([...textsOf(({ isAside }) => !isAside), ...textsOf(({ isAside }) => isAside)]);
  for (const text of first) rest.delete(text);
  return quote([...first, [...rest].join(" · ")]);
}

/** What is new on a page, or else its main text. */
export function wordsOfPage({ messages }: Html, before: Html | undefined): string {
  const main = messages.filter(({ kind, isAside }) => kind || !isAside);
  return wordsIn(newMessages(messages, before)) || wordsIn(main) || wordsIn(messages);
}

/** For JSON or plain text. */
export const wordsOfText = (text: string): string =>
  quote(
    valuesOf(text)
      ?.filter(([name]) => !isSecret(name))
      .map(([name, value]) => (name ? `${name}: ${value}` : String(value))) ?? [text],
  );
