// A server's answer to a form, read once for the rules and for the user.
import { safely } from "../../shared/errors.js";
import { type Content, isHtml, READ_TIMEOUT, readContent } from "./content.js";
import { type Html, type Message, readHtml } from "./html.js";
import { newMessages, wordsOfPage, wordsOfText } from "./words.js";

/** Milliseconds to wait for a page once its form is answered. An attempt that reaches its own time limit would be repeated. */
export const PAGE_TIMEOUT = 5_000;

export interface Reply {
  readonly response: Response;
  readonly end: Content["end"];
  readonly json?: unknown;
  readonly html?: Html;
  readonly text: string;
  /** Those that the form's page did not have. */
  readonly errors: Message[];
  readonly said: string;
}

/** Reads the response's body. `page` is the form's page. */
export async function readReply(response: Response, page?: Html): Promise<Reply> {
  const { text, end } = await readContent(response, response.redirected ? PAGE_TIMEOUT : READ_TIMEOUT, READ_TIMEOUT);
  const json = safely(() => JSON.parse(text));
  if (json !== undefined || !isHtml(response))
    return { response, end, text, json, errors: [], said: wordsOfText(text) };
  const html = readHtml(text);
  const errors = newMessages(html.messages, page, (each) => each.text).filter(({ kind }) => kind === "error");
  const reply = { response, end: html.isTooDeep ? "tooLarge" : end, text, errors, said: wordsOfPage(html, page) };
  // Some servers label "OK" as HTML.
  return text.includes("<") ? { ...reply, html } : reply;
}
