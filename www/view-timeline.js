// @ts-check
// The way from a conversation to its timeline in the inspector.
import { conversationMark, el } from "./dom.js";
import { DATABASE } from "./names.js";
import { shortId } from "./words.js";

/** The conversation's mark, as a link. @param {string} conversationId */
export function timelineLink(conversationId) {
  const short = shortId(conversationId);
  const attributes = {
    href: `./inspector.html?${new URLSearchParams({ db: DATABASE, conversation: conversationId })}`,
    // Leaving the page would roll back an open transaction.
    target: "_blank",
    rel: "noopener",
    "aria-label": `Timeline of conversation ${short}`,
  };
  return el("a", attributes, conversationMark(conversationId, short));
}
