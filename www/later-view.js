// @ts-check
// Reads what waits, what has arrived and what failed, and shows it. Whatever a message says is put in as text.
import { isBrokerError, MessageStatus } from "./broker.js";
import { byId, cell, el, fillLongTable, READ_LIMIT, ROWS, setText } from "./dom.js";
import { CONVERSATION, DESK, isForStore, OFFICE, readWaiting, REMINDERS, SERIES } from "./later-messages.js";
import { usesStore } from "./later-store.js";
import { keepLooking } from "./live.js";
import { showQueueNotices } from "./queue-notices.js";
import { log } from "./view-log.js";
import { clock, counted, moment, remaining } from "./words.js";

/** @typedef {import("./broker.js").Broker} Broker */
/** @typedef {import("./later-messages.js").Waiting} Waiting */
/** @typedef {import("./broker.js").Message} Message */
/** @typedef {import("./broker.js").FailedMessage} FailedMessage */

const TICK = 250;
const OPENED = Date.now();
/** A breaker that is not at rest. */
const ALARMED = '.breakers .chip:not([data-state="disarmed"])';
const BREAKER = { disarmed: "OK", armed: "failing", triggered: "triggered" };

/** @param {Broker} broker @param {string} queue */
async function rowsOf(broker, queue) {
  try {
    const rows = await broker.select(queue, { status: 1, reverse: true, limit: READ_LIMIT }).toArray();
    return rows.map((row) => ({ ...row, queue }));
  } catch (error) {
    // It has been dropped.
    if (isBrokerError(error) && error.code === "QueueNotFound") return [];
    throw error;
  }
}

/** The next occurrence, and the last ones that have arrived. @param {Broker} broker */
async function readSeries(broker) {
  const handled = { status: MessageStatus.RetainedReceived };
  const [next, last, count] = await Promise.all([
    broker.pending(SERIES.queue, { key: SERIES.key, state: "delayed" }).first(),
    broker.select(SERIES.queue, { ...handled, reverse: true, limit: 3 }).toArray(),
    broker.count(SERIES.queue, handled),
  ]);
  return { next, last, count };
}

/** @param {Broker} broker */
async function read(broker) {
  const [queues, { waiting, count }, reminders, office, failed, series] = await Promise.all([
    broker.queues(),
    readWaiting(broker, ROWS),
    rowsOf(broker, REMINDERS),
    rowsOf(broker, OFFICE.queue),
    broker.failed({ limit: READ_LIMIT }).toArray(),
    readSeries(broker),
  ]);
  // After the rows: a breaker is armed before the failure shows in a row, and no commit would make the page look again.
  const stats = await broker.stats();
  const arrived = [...reminders, ...office].sort((one, other) => other.messageEnqueueTime.getTime() - one.messageEnqueueTime.getTime() || other.queuingOrder - one.queuingOrder);
  return { queues, waiting, count, arrived, failed, series, stats };
}
/** @typedef {Awaited<ReturnType<typeof read>>} Found */

/** A destination in words: everything that is no queue of the page is the conversation. @param {string} destination */
const placeOf = (destination) => destination === REMINDERS || destination === SERIES.queue ? destination : CONVERSATION;

/** The ids of what had arrived at the last look. @type {Set<string> | undefined} */
let seen;

/** No event names a delivered message, and any tab may deliver it, so the log goes by the queues. @param {Found["arrived"]} arrived @param {number} now */
function logDeliveries(arrived, now) {
  for (const { messageId, messageEnqueueTime, body, queue } of [...arrived].reverse()) {
    const time = messageEnqueueTime.getTime();
    // The first look also finds what earlier visits delivered, some of it by a test clock that was ahead.
    const isNew = seen ? !seen.has(messageId) : time >= OPENED && time <= now;
    if (isNew) log(`“${body}” was delivered to the queue ${queue}.`, { kind: "delivered" });
  }
  seen = new Set(arrived.map(({ messageId }) => messageId));
}

/** @param {import("./broker.js").Repeat} repeat one of the page's two rules */
const ruleText = ({ every, at }) => every === undefined ? `${at} on Mon–Fri` : `Every ${every / 3_600_000} h`;

/** @param {Found} found @param {number} now */
function showSeries({ series: { next, last, count }, waiting }, now) {
  const isElsewhere = waiting.some(({ destination, place }) => destination === SERIES.queue && place === "unused-store");
  const without = isElsewhere ? "A series waits in the custom store, which is off." : "No series is waiting.";
  setText(byId("series"), next?.repeat && next.dueAt ? `${ruleText(next.repeat)}. Next: ${moment(next.dueAt, now)}.` : without);
  const times = last.flatMap(({ scheduledFor }) => scheduledFor ? moment(scheduledFor, now) : []);
  const arrivals = byId("occurrences");
  arrivals.dataset.count = String(count);
  setText(arrivals, count === 0 ? "Its handler has had no occurrence." : `Its handler has had ${counted(count, "occurrence")}. Latest: ${times.join(" · ")}.`);
}

/** @param {Found} found @param {number} now */
function show(found, now) {
  const { queues, waiting, count, arrived, failed, stats } = found;
  showSeries(found, now);
  showQueueNotices(queues);
  // The series keeps its row, and so the focus, from one occurrence to the next.
  fillLongTable("waiting", waiting, { key: ({ messageId, destination, place }) => destination === SERIES.queue && place === "schedule" ? destination : messageId, create: createWaiting, update: (row, message) => updateWaiting(row, message, found, now), total: count, rest: byId("waiting-title") });
  fillLongTable("arrived", arrived, { key: (row) => row.messageId, create: (row) => createArrived(row, now), update: () => {}, rest: byId("arrived-title") });
  fillLongTable("failed", failed, { key: ({ messageId }) => messageId, create: createFailed, update: () => {}, rest: byId("failed-title") });
  logDeliveries(arrived, now);
  const take = byId("take");
  take.hidden = arrived.length === 0 && document.activeElement !== take;
  setText(byId("stats"), `${counted(count, "message")} waiting, ${stats.delayedDispatched} dispatched by this tab on this clock.`);
  showPart("reminders", queues.some(({ name }) => name === REMINDERS), ["exists", "dropped"], ["Drop the queue", "Create it again"]);
  showPart("desk", queues.some(({ name, isReceiveEnabled }) => name === DESK.queue && isReceiveEnabled), ["on", "off"], ["Switch it off", "Switch it on"]);
  for (const [name, state] of Object.entries(stats.breakers)) {
    const chip = byId(`breaker-${name}`);
    setText(chip, BREAKER[state]);
    chip.dataset.state = state;
  }
}

/**
 * Something that can be broken and mended: how it is, and what its button does.
 * @param {string} name
 * @param {boolean} isWhole
 * @param {readonly [string, string]} states
 * @param {readonly [string, string]} actions
 */
export function showPart(name, isWhole, states, actions) {
  const chip = byId(`${name}-state`);
  setText(chip, states[isWhole ? 0 : 1]);
  chip.dataset.state = isWhole ? "on" : "off";
  const button = byId(`${name}-switch`);
  setText(button, actions[isWhole ? 0 : 1]);
  button.dataset.action = isWhole ? "break" : "mend";
}

/** What can be broken depends on where messages wait. @param {boolean} isElsewhere */
export function showParts(isElsewhere) {
  /** @type {HTMLInputElement} */ (byId("own-store")).checked = isElsewhere;
  for (const part of /** @type {NodeListOf<HTMLElement>} */ (document.querySelectorAll("[data-store]"))) part.hidden = (part.dataset.store === "own") !== isElsewhere;
}

/** A message, and where it goes. @param {string} what @param {string} destination */
const named = (what, destination) => cell("t-name", what, " ", el("span", { class: "t-to" }, `to ${placeOf(destination)}`));

/** The actions that postpone a message add up. */
const REPEATING = ["minute", "hour"];

/** @param {string} what @param {readonly (readonly [action: string, label: string, spoken?: string])[]} actions */
const buttons = (what, actions) => actions.map(([action, label, spoken = label]) => el("button", { type: "button", class: "small", "data-action": action, "aria-label": `${spoken}: ${what}`, ...(REPEATING.includes(action) && { "data-repeats": "" }) }, label));

/** @param {Waiting} message */
function createWaiting({ destination, body }) {
  const what = String(body);
  const isSeries = destination === SERIES.queue;
  const once = isSeries ? ", this occurrence only" : "";
  return el("tr", { role: "row", class: "fresh", "data-what": what, ...(isSeries && { "data-series": "true" }) },
    named(what, destination),
    cell("t-next", el("strong", { class: "countdown" }), " ", el("time"), " ", el("span", { class: "t-tried" }), " ", el("span", { class: "t-why" })),
    cell("t-do", ...buttons(what, [["now", "Now", `Deliver now${once}`], ["minute", "+1 min", `+1 min later${once}`], ["hour", "+1 h", `+1 h later${once}`], ["cancel", isSeries ? "End series" : "Cancel"]])));
}

const OBSTACLES = {
  "store-off": "Needs the custom store. Switch “Use a custom store” on.",
  "desk-off": `Its sender’s queue, ${DESK.queue}, is off.`,
  "queue-off": "The queue that it goes to is off.",
  "store-failed": "The custom store failed. Delivery resumes within 10 s of the repair.",
  "fetch-failed": "Reading due messages failed. Delivery resumes within 10 s of the repair.",
  "dispatch-failed": "Delivering it failed. It is tried again.",
};

/**
 * What keeps a message from being delivered on time, if anything.
 * @param {Waiting} message @param {Found} found @param {number} now
 * @returns {keyof typeof OBSTACLES | undefined}
 */
function obstacleOf(message, { queues, stats: { breakers } }, now) {
  const isOff = (/** @type {string} */ queue) => queues.some(({ name, isEnqueueEnabled }) => name === queue && !isEnqueueEnabled);
  const isOnConversation = placeOf(message.destination) === CONVERSATION;
  if (message.place === "transmission") return "queue-off";
  if (message.place === "unused-store" || (isForStore(message) && !usesStore())) return "store-off";
  if (isOnConversation && isOff(DESK.queue)) return "desk-off";
  if (isOff(isOnConversation ? OFFICE.queue : message.destination)) return "queue-off";
  if (message.numberOfRetries > 0 && breakers.dispatch !== "disarmed") return "dispatch-failed";
  if (message.time.getTime() > now || (breakers.store === "disarmed" && breakers.fetch === "disarmed")) return undefined;
  return usesStore() ? "store-failed" : "fetch-failed";
}

/** @param {HTMLElement} row @param {Waiting} message @param {Found} found @param {number} now */
function updateWaiting(row, message, found, now) {
  const { messageId, time, numberOfRetries, place } = message;
  const obstacle = obstacleOf(message, found, now);
  row.dataset.obstacle = obstacle ?? "";
  setText(row.querySelector(".t-why"), obstacle ? OBSTACLES[obstacle] : row.dataset.series ? "Only this occurrence can be moved." : "");
  for (const button of row.querySelectorAll("button")) button.hidden = place !== "schedule";
  row.dataset.message = messageId;
  row.dataset.time = String(time.getTime());
  countdown(row, now);
  const instant = /** @type {HTMLTimeElement} */ (row.querySelector("time"));
  instant.dateTime = time.toISOString();
  setText(instant, moment(time, now));
  setText(row.querySelector(".t-tried"), numberOfRetries === 0 ? "" : `tried ${counted(numberOfRetries, "time")}`);
}

/** @param {HTMLElement} row @param {number} now */
function countdown(row, now) {
  setText(row.querySelector(".countdown"), remaining(Number(row.dataset.time) - now));
}

/** @param {Message & { queue: string }} row @param {number} now */
function createArrived({ body, queue, messageEnqueueTime }, now) {
  return el("tr", { role: "row", class: "fresh", "data-what": String(body) },
    cell("t-name", String(body)),
    cell("t-to", queue),
    cell("t-time", el("time", { datetime: messageEnqueueTime.toISOString() }, moment(messageEnqueueTime, now))));
}

/** @param {FailedMessage} row */
function createFailed({ messageId, body, failedQueue, exceptionMessage, attempts }) {
  const what = String(body);
  return el("tr", { role: "row", "data-what": what, "data-message": messageId },
    named(what, failedQueue),
    cell("t-why", exceptionMessage, ...(attempts > 1 ? [" ", el("span", { class: "t-to" }, `tried ${counted(attempts, "time")}`)] : [])),
    cell("t-do", ...buttons(what, [["return", "Retry"], ["discard", "Discard"]])));
}

/**
 * Shows what the broker holds from now on, after each commit, and what time it is.
 * @param {Broker} broker
 * @param {() => number} now by the clock of the page
 * @param {(error: unknown) => void} failed
 */
export function liveLater(broker, now, failed) {
  let isStopped = false;
  const view = keepLooking(broker, () => read(broker), (found) => show(found, now()), (error) => { if (!isStopped) failed(error); });
  /** Shows the time, and how long each message has to wait by it. */
  function tick() {
    const time = now();
    const date = new Date(time);
    const face = /** @type {HTMLTimeElement} */ (byId("clock"));
    face.dateTime = date.toISOString();
    setText(face, clock(date));
    setText(byId("date"), date.toLocaleDateString(undefined, { weekday: "long", day: "numeric", month: "long", year: "numeric" }));
    const rows = /** @type {NodeListOf<HTMLElement>} */ (document.querySelectorAll("#waiting tbody tr"));
    for (const row of rows) countdown(row, time);
    // No commit tells of a breaker.
    if (Number(rows[0]?.dataset.time) <= time || document.querySelector(ALARMED)) view.refresh();
  }
  const ticking = setInterval(() => { if (!document.hidden) tick(); }, TICK);
  tick();
  function stop() {
    isStopped = true;
    clearInterval(ticking);
  }
  return { ...view, tick, stop };
}
