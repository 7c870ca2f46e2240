// The element's words and its look.
import type { UnsentTexts } from "../types/unsent.js";

export const TEXTS: UnsentTexts = {
  heading: "Unsent changes",
  offline: "Waiting for a connection.",
  behind: "Waiting to be sent.",
  sending: "Being sent…",
  signIn: "Waiting for you to sign in.",
  forbidden: "Not allowed. You may need to sign in.",
  failing: "The server keeps failing.",
  refused: "This change was refused.",
  unsure: "It may have been saved. Check before you retry.",
  earlier: "An earlier try may have been saved.",
  deletion: "Delete",
  fix: "Fix",
  retry: "Retry",
  discard: "Discard",
  confirm: "Discard this change?",
  error: "That did not work. Try again.",
};

export const STYLE: string =
  ":host{display:block}" +
  ":host([hidden]),[hidden]{display:none!important}" +
  "section{margin:1em 0;padding:.5em 1em;border:1px solid #888;border-radius:.5em;overflow-wrap:anywhere}" +
  "ul{margin:0;padding:0}" +
  "li{display:block;padding:.5em 0;border-top:1px solid #8886}" +
  "p{margin:.25em 0;white-space:pre-line}" +
  "[part=label]{font-weight:600}" +
  "[part=reason]{padding:0 .5em;border-inline-start:3px solid #e44}" +
  "button{margin:.25em .5em 0 0;padding:0 1em;min-height:44px;font:inherit;color:inherit;background:#8882;border:1px solid #888;border-radius:.5em}" +
  "[aria-disabled=true]{opacity:.5}";
