// @ts-check
// What the page schedules, and where to. Everything here talks to the broker only; nothing here touches the page.
import { deleteBroker, openBroker } from "./broker.js";
import { chooseStore, forgetElsewhere, leftElsewhere, ownStore, usesStore } from "./later-store.js";

/** @typedef {import("./broker.js").Broker} Broker */
/** @typedef {import("./broker.js").TestClock} TestClock */

/** The IndexedDB database of the page, the same in every tab and by either clock. */
export const DATABASE = "pocket-broker-later";
/** A queue to put messages into; it can be dropped. */
export const REMINDERS = "reminders";
/** The queue of the series, and its key. It retains what has arrived, for every tab to show. */
export const SERIES = { queue: "series", key: "stretch" };
/** A jump of the test clock handles every occurrence on its way, so they are far apart. @type {Record<string, { repeat: import("./broker.js").Repeat, delay?: number }>} */
const RULES = { often: { repeat: { every: 3_600_000 }, delay: 5_000 }, weekdays: { repeat: { at: "08:00", weekdays: [1, 2, 3, 4, 5] } } };
/** The two ends of the conversation. */
export const DESK = { service: "Desk", queue: "desk" };
export const OFFICE = { service: "Office", queue: "office" };

/** The one destination of the page that is not the name of a queue. */
export const CONVERSATION = "conversation";

const QUEUE = { queues: { [REMINDERS]: {} } };
/** The desk keeps what it sent. While its queue is off it can't, so it can't send: what is due waits on. */
const CONVERSING = {
  queues: { [DESK.queue]: { retention: true }, [OFFICE.queue]: {} },
  services: { [DESK.service]: { queue: DESK.queue }, [OFFICE.service]: { queue: OFFICE.queue, contracts: ["DEFAULT"] } },
};

/** Ten seconds, not thirty, until a failure is told: whoever tries it here waits for it. */
const BREAKER = 10_000;
const SETTINGS = { timeToTriggerStoreCircuitBreaker: BREAKER, timeToTriggerFetchCircuitBreaker: BREAKER, timeToTriggerDispatchCircuitBreaker: BREAKER };
/** With a store of its own what can't be delivered is tried so often again: the built-in one keeps it where it is until it can be. */
const RETRIES = 4;

/**
 * Opens the database. A queue that was dropped on an earlier visit stays dropped.
 * @param {TestClock | undefined} clock the wall clock if absent
 * @param {boolean} isElsewhere whether delayed messages are kept in another database
 */
export async function openLater(clock, isElsewhere) {
  const elsewhere = isElsewhere ? { store: ownStore(() => clock ? clock.now() : Date.now()), numberOfRetries: RETRIES } : {};
  const broker = await openBroker(DATABASE, { ...(clock && { clock }), delayedDelivery: { ...SETTINGS, ...elsewhere } });
  const queues = await broker.queues();
  if (!queues.some(({ name }) => name === DESK.queue)) await broker.define({ ...CONVERSING, queues: { ...CONVERSING.queues, ...QUEUE.queues } });
  await broker.define({ queues: { [SERIES.queue]: { retention: true } } });
  // An occurrence is left out while an earlier one is unread.
  broker.activate(SERIES.queue, () => {});
  return broker;
}

/** @param {Broker} broker */
export async function forgetEverything(broker) {
  await broker.close();
  chooseStore(false);
  await deleteBroker(DATABASE);
  await forgetElsewhere();
}

/** Whether it was scheduled while the custom store was in use. @param {Waiting} message */
export const isForStore = ({ headers }) => headers.Store === "custom";

/** The broker does not tell which messages still have to reach the custom store, so the page marks them. */
const storeMark = () => usesStore() && { headers: { Store: "custom" } };

/**
 * Stores a message that is to be delivered later.
 * @param {Broker} broker
 * @param {string} destination REMINDERS or CONVERSATION
 * @param {string} text
 * @param {{ delay: number } | { deliverAt: Date }} time
 */
export async function schedule(broker, destination, text, time) {
  const options = { ...time, ...storeMark() };
  if (destination === REMINDERS) return broker.enqueue(REMINDERS, text, options);
  const conversation = await broker.beginDialog({ from: DESK.service, to: OFFICE.service, reuse: "notes" });
  return conversation.send("DEFAULT", text, options);
}

/**
 * A scheduled message that has not arrived. Only at the place "schedule" can the broker move or cancel it.
 * @typedef {Pick<import("./broker.js").DelayedMessage, "messageId" | "destination" | "time" | "headers" | "body" | "numberOfRetries">
 *   & { place: "schedule" | "unused-store" | "transmission" }} Waiting
 */

/**
 * The messages that have not arrived, the next one first, and their number. The list may stop after `limit`.
 * @param {Broker} broker
 * @param {number} limit
 */
export async function readWaiting(broker, limit) {
  const [scheduled, count, elsewhere, held] = await Promise.all([
    broker.delayed.select({ limit }).toArray(),
    broker.delayed.count(),
    leftElsewhere(broker.name),
    // A due message for a queue that is off leaves the schedule, and waits here.
    broker.transmissionQueue().toArray(),
  ]);
  /** @type {Waiting[]} */
  const all = [
    ...held.map((row) => ({ ...row, destination: row.toService, time: row.enqueueTime, numberOfRetries: 0, place: /** @type {const} */ ("transmission") })),
    ...scheduled.map((message) => ({ ...message, place: /** @type {const} */ ("schedule") })),
    ...elsewhere.map((message) => ({ ...message, place: /** @type {const} */ ("unused-store") })),
  ];
  // A message that is moving can be in two places.
  const waiting = all.filter((one, index) => all.findIndex(({ messageId }) => messageId === one.messageId) === index);
  return { waiting: waiting.sort((one, other) => one.time.getTime() - other.time.getTime()), count: count + waiting.length - scheduled.length };
}

/** A key has one series, however many tabs start it. Another rule replaces it. @param {Broker} broker @param {string} rule */
export const startSeries = (broker, rule) => broker.enqueue(SERIES.queue, "Stretch your legs", { key: SERIES.key, ...RULES[rule], ...storeMark() });
/** Resolves with 0 if there was none. @param {Broker} broker */
export const stopSeries = (broker) => broker.cancel(SERIES.queue, { key: SERIES.key });

/** Takes what has arrived, all of it. @param {Broker} broker @param {readonly string[]} queues */
export async function takeArrived(broker, queues) {
  let taken = 0;
  for (const queue of queues) {
    for (let some = await broker.receive(queue, { top: Infinity }); some.length > 0; some = await broker.receive(queue, { top: Infinity })) taken += some.length;
  }
  return taken;
}

/** Drops the queue with what lies in it unread, and gives how much that was. What waits for its time is not in it yet. @param {Broker} broker */
export async function dropReminders(broker) {
  let unread = 0;
  for (const { conversationHandle } of await broker.conversations({ service: REMINDERS }).toArray()) {
    unread += (await broker.endConversation(conversationHandle, { cleanup: true })).discarded;
  }
  await broker.dropQueue(REMINDERS);
  return unread;
}

/** @param {Broker} broker */
export const defineReminders = (broker) => broker.define(QUEUE);
/** @param {Broker} broker @param {boolean} isOn */
export const switchDesk = (broker, isOn) => broker.alterQueue(DESK.queue, { status: isOn ? "on" : "off" });
