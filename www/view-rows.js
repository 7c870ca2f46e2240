// @ts-check
// A queue's rows, or the archive's, as a table.
import { byId, el, fillLongTable, setText } from "./dom.js";
import { timelineLink } from "./view-timeline.js";
import { archivedStatus, clock, queuedStatus, summary, typeName } from "./words.js";

/** @typedef {import("./broker.js").Message} Message */

/** @param {string} id of the table @param {readonly Message[]} rows newest first */
export function showQueueRows(id, rows) {
  showRows(id, rows, { key: (row) => String(row.queuingOrder), time: (row) => row.messageEnqueueTime, words: queuedStatus, rest: byId(`${id}-title`) });
}

/** @param {readonly (Message & { archivedAt: Date })[]} rows newest first */
export function showArchive(rows) {
  // The Error that a side sent as it ended was never in its queue, so `queuingOrder` alone does not name a row.
  const key = (/** @type {Message} */ row) => `${row.conversationHandle} ${row.queuingOrder} ${row.status} ${row.messageId}`;
  showRows("archive-rows", rows, { key, time: (row) => row.archivedAt, words: archivedStatus, rest: byId("archive-title") });
}

/**
 * @template {Message} R
 * @param {string} id of the table
 * @param {readonly R[]} rows
 * @param {{ key: (row: R) => string, time: (row: R) => Date, words: typeof queuedStatus, rest: HTMLElement }} how
 */
function showRows(id, rows, { key, time, words, rest }) {
  const table = byId(id);
  const first = !table.dataset.shown;
  fillLongTable(id, rows, {
    key,
    rest,
    create: (row) => createRow(row, time(row), !first),
    update: (element, row) => updateRow(element, row, words(row.status)),
  });
  table.dataset.shown = "true";
}

/** @param {Message} row @param {Date} time @param {boolean} fresh */
function createRow(row, time, fresh) {
  const type = typeName(row.messageTypeName);
  return el("tr", {
    role: "row",
    class: fresh ? "fresh" : "",
    "data-handle": row.conversationHandle,
    "data-conversation": row.conversationId,
    "data-sequence": String(row.messageSequenceNumber),
    "data-type": type,
  },
    el("td", { role: "cell", class: "c-status" }, el("span", { class: "chip" })),
    el("td", { role: "cell", class: "c-talk" }, timelineLink(row.conversationId)),
    el("td", { role: "cell", class: "c-seq" }, `#${row.messageSequenceNumber}`),
    el("td", { role: "cell", class: "c-type", title: row.messageTypeName }, type),
    el("td", { role: "cell", class: "c-body" }, summary(row)),
    el("td", { role: "cell", class: "c-time" }, el("time", { datetime: time.toISOString() }, clock(time))));
}

/** The one thing about a row that changes is its status. @param {HTMLElement} element @param {Message} row @param {ReturnType<typeof queuedStatus>} words */
function updateRow(element, row, { name, means }) {
  const status = String(row.status);
  if (element.dataset.status === status) return;
  const chip = /** @type {HTMLElement} */ (element.querySelector(".chip"));
  chip.dataset.status = status;
  chip.title = means;
  setText(chip, name);
  if (element.dataset.status !== undefined) {
    element.classList.remove("fresh");
    void element.offsetWidth; // lets the highlight start again
    element.classList.add("fresh");
  }
  element.dataset.status = status;
}
