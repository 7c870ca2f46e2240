// The element's words and its look.
import type { UnsentTexts } from "../types/unsent.js";

export const TEXTS: Required<UnsentTexts> = {
  heading: "Unsent changes",
  offline: "Waiting for a connection.",
  behind: "Waiting to be sent.",
  sending: "Being sent…",
  signIn: "Waiting for you to sign in.",
  forbidden: "Not allowed. You may need to sign in.",
  failing: "The server keeps failing.",
  refused: "This change was refused.",
  unsure: "It may have been saved. Check before you retry.",
  superseded: "A newer change has replaced this one.",
  earlier: "An earlier try may have been saved.",
  deletion: "Delete",
  fix: "Fix",
  retry: "Retry",
  discard: "Discard",
  confirm: "Discard this change?",
  error: "That did not work. Try again.",
  sent: "Sent.",
  sentHeading: "Sent changes",
  reopen: "Open again",
  dismiss: "Dismiss",
  dismissAll: "Dismiss all sent",
  more: "Show all",
  fewer: "Show fewer",
  left: "The form may lack these values:",
  stale: "This page lacks your change. Saving may undo it.",
  fill: "Fill it in",
  discarding: "Discarding…",
  held: "It is being sent. Try again later.",
  engine: "This site's offline support can't start.",
};

export const STYLE: string =
  ":host{display:block}" +
  ":host([hidden]),[hidden]{display:none!important}" +
  "section{margin:1em 0;padding:.5em 1em;border:1px solid #888;border-radius:.5em;overflow-wrap:anywhere}" +
  "ul{margin:0;padding:0;outline-offset:.25em}" +
  "li{display:block;padding:.5em 0;border-top:1px solid #8886}" +
  "p{margin:.25em 0;white-space:pre-line}" +
  "dd{margin:0;padding:.5em;max-height:9em;overflow:auto;white-space:pre-wrap;background:#8882}" +
  "[part=label]{font-weight:600}" +
  "[part=reason],[part=rest],[part=problem],[part=stale]{padding:0 .5em;border-inline-start:3px solid #e44}" +
  "summary{padding:.5em;cursor:pointer}" +
  "[part=stale]{margin:.5em 0}" +
  "[part~=sent] p{border-color:#888}" +
  "button{margin:.25em .5em 0 0;padding:0 1em;min-height:44px;font:inherit;color:inherit;background:#8882;border:1px solid #888;border-radius:.5em}" +
  "[aria-disabled=true]{opacity:.5}";
