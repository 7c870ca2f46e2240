// @ts-check
// What happened, newest first. Screen readers are told politely.
import { isBrokerError } from "./broker.js";
import { byId, el, setText } from "./dom.js";
import { clock, reason } from "./words.js";

const KEPT = 100;
/** Refusals that the pages invite the visitor to cause. They are not shown as errors. @type {Record<string, string>} */
const EXPECTED = {
  InvalidState: "The conversation has ended.",
  ConversationNotFound: "This side has already ended the conversation.",
  QueueDisabled: "The queue is off. Switch it on first.",
  QueueNotFound: "The queue has been dropped. Create it again first.",
};

/**
 * @param {string} text
 * @param {{ kind?: "done" | "delivered" | "note" | "refused", steps?: readonly string[], data?: Record<string, string | number | boolean> }} [how] `data` has the facts of the text, for scripts
 */
export function log(text, { kind = "done", steps = [], data = {} } = {}) {
  const list = byId("log");
  const now = new Date();
  const entry = el("li", { "data-kind": kind }, el("time", { datetime: now.toISOString() }, clock(now)), el("p", {}, text));
  Object.assign(entry.dataset, data);
  if (steps.length > 0) entry.append(el("ol", { class: "steps" }, ...steps.map((step) => el("li", {}, step))));
  list.prepend(entry);
  list.scrollTop = 0;
  if (list.children.length <= KEPT) return;
  list.lastElementChild?.remove();
  setText(byId("log-title"), `What happened (the last ${KEPT})`);
}

/** Logs what an action did, or notes that it found nothing to do. @param {number | boolean} found @param {string} done @param {string} nothing */
export function logResult(found, done, nothing) {
  if (found) log(done);
  else log(nothing, { kind: "note" });
}

/** Listens to `message-dropped`. @param {{ detail: { cause: string, reason: string } }} event */
export function logDropped({ detail }) {
  const place = detail.cause === "corrupt" ? "error queue" : "archive";
  log(`A message moved to the ${place} unhandled: ${detail.reason}.`, { kind: "note" });
}

/** @param {string} what was tried @param {unknown} error */
export function logRefusal(what, error) {
  const expected = isBrokerError(error) && EXPECTED[error.code];
  log(`${what}: refused. ${expected || reason(error)}`, { kind: expected ? "note" : "refused" });
}
