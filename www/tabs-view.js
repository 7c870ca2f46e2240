// @ts-check
// Reads what the tabs share and shows it. Whatever a message says is put in as text.
import { byId, cell, el, fillLongTable, fillTable, READ_LIMIT, setText } from "./dom.js";
import { keepLooking } from "./live.js";
import { ROLLBACKS, showQueueNotices } from "./queue-notices.js";
import { CLOCK, DONE, FRAGILE, JOBS, LANES, nameOf } from "./tabs-jobs.js";
import { clock, counted, remaining } from "./words.js";

/** @typedef {import("./broker.js").Broker} Broker */
/** @typedef {import("./broker.js").Message} Message */
/** @typedef {import("./broker.js").FailedMessage} FailedMessage */
/** @typedef {import("./broker.js").QueueInfo} QueueInfo */

const TICK = 500;
const TIMERS = "Timers";

/** @param {Broker} broker */
async function read(broker) {
  const [queues, groups, talks, rows, done, failed, stats] = await Promise.all([
    broker.queues(),
    broker.groups().toArray(),
    broker.conversations().toArray(),
    broker.select(JOBS, { limit: READ_LIMIT }).toArray(),
    broker.select(DONE, { reverse: true, limit: READ_LIMIT }).toArray(),
    broker.failed({ failedQueue: JOBS, limit: READ_LIMIT }).toArray(),
    broker.stats(),
  ]);
  const lanes = [...LANES, TIMERS].map((name) => {
    const talk = talks.find(({ key, service }) => name === TIMERS ? service === CLOCK : service === JOBS && key === name);
    const group = groups.find(({ conversationGroupId }) => conversationGroupId === talk?.conversationGroupId);
    return { name, ready: group?.ready ?? 0, heldBy: group?.heldBy ?? null, timer: talk?.dialogTimer ?? null };
  });
  const withTurns = rows.map((row) => {
    const isFirst = rows.find(({ conversationHandle }) => conversationHandle === row.conversationHandle) === row;
    const isHeld = groups.some(({ conversationGroupId, heldBy }) => conversationGroupId === row.conversationGroupId && heldBy !== null);
    return { ...row, turn: isFirst ? (isHeld ? "running" : "ready") : "blocked" };
  });
  return { queues, lanes, rows: withTurns, done, failed, stats };
}
/** @typedef {Awaited<ReturnType<typeof read>>} Found */

/** @param {Found} found */
function show({ queues, lanes, rows, done, failed, stats }) {
  fillTable("groups", lanes, { key: ({ name }) => name, create: createLane, update: updateLane });
  fillLongTable("rows", rows, { key: (row) => String(row.queuingOrder), create: createRow, update: updateRow, rest: byId("rows-title") });
  fillLongTable("done", done, { key: (row) => String(row.queuingOrder), create: createDone, update: () => {}, rest: byId("done-title") });
  fillLongTable("failed", failed, { key: (row) => `${row.messageId} ${row.queuingOrder}`, create: createFailed, update: () => {}, rest: byId("failed-title") });
  const forget = byId("forget");
  forget.hidden = done.length === 0 && document.activeElement !== forget;
  const jobs = queues.find(({ name }) => name === JOBS);
  /** @type {HTMLInputElement} */ (byId("paused")).checked = jobs?.isActivationEnabled === false;
  setText(byId("stats"), `Since this tab opened: ${counted(stats.receives, "message")} received, ${counted(stats.timers, "timer")} fired, ${counted(stats.rollbacks, "rollback")}.`);
  showQueueNotices(queues);
  showPoison(queues.find(({ name }) => name === FRAGILE));
}

/** @param {QueueInfo | undefined} queue */
function showPoison(queue) {
  const count = queue?.consecutiveRollbacks ?? 0;
  const isOff = queue?.isReceiveEnabled === false;
  /** @type {HTMLMeterElement} */ (byId("rollbacks")).value = count;
  setText(byId("rollbacks-count"), `${count} of ${ROLLBACKS}`);
  setText(byId("fragile-state"), isOff ? "off" : "on");
  byId("fragile-state").dataset.state = isOff ? "off" : "on";
}

/** @param {Found["lanes"][number]} lane */
const createLane = ({ name }) => el("tr", { role: "row" }, el("th", { role: "rowheader", scope: "row", class: "t-name" }, name), cell("t-count"), cell("t-held", el("span", { class: "chip" })), cell("t-timer"));

const HELD = { this: "this tab", other: "another tab", nobody: "no tab" };

/** @param {HTMLElement} row @param {Found["lanes"][number]} lane */
function updateLane(row, { ready, heldBy, timer }) {
  row.dataset.held = heldBy ?? "nobody";
  setText(row.querySelector(".t-count"), String(ready));
  const chip = /** @type {HTMLElement} */ (row.querySelector(".chip"));
  chip.dataset.held = heldBy ?? "nobody";
  setText(chip, HELD[heldBy ?? "nobody"]);
  setText(row.querySelector(".t-timer"), timer ? remaining(timer.getTime() - Date.now()) : "");
}

/** @param {Message} row */
const createRow = (row) => el("tr", { role: "row", "data-what": nameOf(row) }, cell("t-name", nameOf(row)), cell("t-count"), cell("t-next"), cell("t-why"));

/** @param {HTMLElement} element @param {Found["rows"][number]} row */
function updateRow(element, { attempts, retryAt, lastError, turn }) {
  setText(element.querySelector(".t-count"), attempts === 0 ? "not tried" : `${attempts} failed`);
  setText(element.querySelector(".t-next"), retryAt ? `retry ${remaining(retryAt.getTime() - Date.now())}` : turn);
  setText(element.querySelector(".t-why"), lastError ?? "");
}

/** @param {Message} row */
function createDone({ body, messageEnqueueTime }) {
  return el("tr", { role: "row", class: "fresh", "data-what": String(body?.what), "data-by": String(body?.by) },
    cell("t-name", String(body?.what)),
    cell("t-by", el("code", {}, String(body?.by))),
    cell("t-time", el("time", { datetime: messageEnqueueTime.toISOString() }, clock(messageEnqueueTime))));
}

/** @param {FailedMessage} row */
function createFailed(row) {
  const what = nameOf(row);
  /** @param {string} action @param {string} label */
  const button = (action, label) => el("button", { type: "button", class: "small", "data-action": action, "aria-label": `${label}: ${what}` }, label);
  return el("tr", { role: "row", "data-what": what, "data-message": row.messageId },
    cell("t-name", what),
    cell("t-count", `${row.retries + 1} attempts`),
    cell("t-why", row.exceptionMessage),
    cell("t-do", button("return", "Retry"), button("discard", "Discard")));
}

/**
 * Shows what the broker holds from now on. Who holds a group is no commit, and tells nobody: while there is work the page looks twice
 * a second, which moves the countdowns on as well.
 * @param {Broker} broker
 * @param {(error: unknown) => void} failed
 */
export function liveTabs(broker, failed) {
  let isBusy = false;
  const view = keepLooking(broker, () => read(broker), (found) => {
    isBusy = found.rows.length > 0 || found.lanes.some(({ heldBy, timer }) => heldBy !== null || timer !== null);
    show(found);
  }, failed);
  const ticking = setInterval(() => { if (isBusy && !document.hidden) view.refresh(); }, TICK);
  broker.addEventListener("close", () => clearInterval(ticking));
  return view;
}
