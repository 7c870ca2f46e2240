// @ts-check
// Reads everything that the page shows and shows it; again after each commit that any tab made.
import { byId, hueOf, READ_LIMIT, setText } from "./dom.js";
import { keepLooking } from "./live.js";
import { COUNTER, KITCHEN, ORDER } from "./names.js";
import { showQueueNotices } from "./queue-notices.js";
import { showChoices, showConversations } from "./view-conversations.js";
import { showArchive, showQueueRows } from "./view-rows.js";
import { counted } from "./words.js";

/** @typedef {import("./broker.js").Broker} Broker */
/** @typedef {import("./broker.js").QueueInfo} QueueInfo */

const COUNTER_ACTIONS = [{ name: "end", label: "End" }, { name: "undo", label: "Undo", says: "Undo the orders and end" }];
const KITCHEN_ACTIONS = [{ name: "ready", label: "Serve", says: "Serve: tell the counter that the dish is ready" }, { name: "end", label: "End" }, { name: "reject", label: "Reject", says: "Reject: end with an error" }];

/** @param {Broker} broker */
async function read(broker) {
  const newest = { reverse: true, limit: READ_LIMIT };
  const [queues, counterRows, kitchenRows, counterOrders, kitchenOrders, counterTalks, kitchenTalks, archived, waiting] = await Promise.all([
    broker.queues(),
    broker.select(COUNTER.queue, newest).toArray(),
    broker.select(KITCHEN.queue, newest).toArray(),
    // A conversation lists all its orders, also those that the table of its queue leaves out.
    broker.select(COUNTER.queue, { messageType: ORDER }).toArray(),
    broker.select(KITCHEN.queue, { messageType: ORDER }).toArray(),
    broker.conversations({ service: COUNTER.service }).toArray(),
    broker.conversations({ service: KITCHEN.service }).toArray(),
    broker.archive(newest).toArray(),
    broker.transmissionQueue().toArray(),
  ]);
  const latest = (/** @type {{ createdAt: Date }} */ a, /** @type {{ createdAt: Date }} */ b) => b.createdAt.getTime() - a.createdAt.getTime();
  return { queues, counterRows, kitchenRows, counterOrders, kitchenOrders, counterTalks: counterTalks.sort(latest), kitchenTalks: kitchenTalks.sort(latest), archived, waiting };
}

/** @param {Awaited<ReturnType<typeof read>>} found */
function show({ queues, counterRows, kitchenRows, counterOrders, kitchenOrders, counterTalks, kitchenTalks, archived, waiting }) {
  // The oldest first, so that their colours are the same after a reload.
  for (const talk of [...counterTalks].reverse()) hueOf(talk.conversationId);
  showQueueRows("counter-rows", counterRows);
  showQueueRows("kitchen-rows", kitchenRows);
  showConversations("counter-talks", counterTalks, counterOrders, COUNTER_ACTIONS);
  showConversations("kitchen-talks", kitchenTalks, kitchenOrders, KITCHEN_ACTIONS);
  showChoices(counterTalks);
  showArchive(archived);
  /** @type {HTMLButtonElement} */ (byId("purge")).hidden = archived.length === 0 && document.activeElement !== byId("purge");
  showRetention("counter", queues.find((queue) => queue.name === COUNTER.queue));
  showRetention("kitchen", queues.find((queue) => queue.name === KITCHEN.queue));
  showQueueNotices(queues);
  const note = byId("waiting");
  note.hidden = waiting.length === 0;
  if (waiting.length > 0) {
    setText(note, `${counted(waiting.length, "message waits", "messages wait")} in the transmission queue. ${waiting[0]?.transmissionStatus ?? ""}`);
  }
}

/** @param {"counter" | "kitchen"} id @param {QueueInfo | undefined} queue */
function showRetention(id, queue) {
  /** @type {HTMLInputElement} */ (byId(`${id}-retention`)).checked = queue?.isRetentionEnabled ?? false;
}

/**
 * Shows what the broker holds, from now on.
 * @param {Broker} broker
 * @param {(error: unknown) => void} failed
 */
export const liveView = (broker, failed) => keepLooking(broker, () => read(broker), show, failed);
