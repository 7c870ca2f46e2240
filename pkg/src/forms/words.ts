// What a server has said, as text for its user.
import { isSecret, valuesOf } from "./fields.js";
import type { Html, Message } from "./html.js";

/** In characters. */
const LONGEST = 500;

/** Leaves no half character at the end. */
export const quote = (lines: string[]): string =>
  [...new Set(lines)]
    .join("\n")
    .trim()
    .slice(0, LONGEST)
    .replace(/[\ud800-\udbff]$/, "");

/** The messages that the form's page did not have. */
export function newMessages({ messages }: Html, page: Html | undefined): Message[] {
  const old = new Set(page?.messages.map(({ kind, text }) => kind + text));
  return messages.filter(({ kind, text }) => !old.has(kind + text));
}

/** The alerts and the heading. Without an alert, the news may be anywhere, so the other text follows the heading. */
export function wordsIn(messages: Message[]): string {
  const textsOf = (wanted: Message["kind"]): string[] =>
    messages
      .filter(({ kind }) => kind === wanted)
      .slice(0, LONGEST)
      .map(({ label, text }) => (label?.text && !text.includes(label.text) ? `${label.text}: ${text}` : text));
  const alerts = [...textsOf("error"), ...textsOf("alert")];
  const [heading = ""] = textsOf("heading");
  if (alerts.length > 0) return quote([...alerts, heading]);
  return quote([heading, messages.flatMap(({ text }) => (text === heading ? [] : text)).join(" · ")]);
}

/** For JSON or plain text. */
export const wordsOfText = (text: string): string =>
  quote(
    valuesOf(text)
      ?.slice(0, LONGEST)
      .filter(([name]) => !isSecret(name))
      .map(([name, value]) => (name ? `${name}: ${value}` : String(value))) ?? [text],
  );
