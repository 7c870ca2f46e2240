// @ts-check
// Opens the shop, plays the first order when there is nothing yet, and wires the controls.
import { act, actInTurn, onPress, onSubmit } from "./actions.js";
import { deleteBroker } from "./broker.js";
import { byId, setText } from "./dom.js";
import { COUNTER, DATABASE, KITCHEN } from "./names.js";
import { logQueueDisabled, wireQueueNotices } from "./queue-notices.js";
import * as shop from "./shop.js";
import { liveView } from "./view.js";
import { log, logDropped, logRefusal, logResult } from "./view-log.js";
import { chooseOnTray, clearTray, wireTray } from "./view-tray.js";
import { counted, reason, received, shortId } from "./words.js";

/** @typedef {import("./broker.js").Broker} Broker */

/** For whoever waits for the page: "done" once a conversation has run over IndexedDB, or rows of an earlier visit were read. */
const outcome = document.documentElement.dataset;

/** @param {Broker} broker */
async function firstOrder(broker) {
  const known = await Promise.all([
    broker.conversations().first(),
    broker.select(COUNTER.queue, { limit: 1 }).first(),
    broker.select(KITCHEN.queue, { limit: 1 }).first(),
    broker.archive({ limit: 1 }).first(),
    // The example order could not pass a queue that is off.
    broker.queues().then((queues) => queues.find((queue) => !queue.isReceiveEnabled)),
  ]);
  if (known.some((found) => found !== undefined)) {
    log("Found the queues of your last visit, read from IndexedDB.", { kind: "note" });
    return;
  }
  await shop.playFirstOrder(broker);
  log("The database was empty, so the page placed and confirmed one example order. Its conversation is still open.", { kind: "note" });
}

/**
 * Logs that a side has ended, and what the archive now has of that side. The result of `endConversation` would not do:
 * its count lacks the undelivered messages.
 * @param {Broker} broker
 * @param {string} handle
 * @param {string} text without its full stop
 * @param {{ isErrorSent?: boolean, steps?: string[] }} [how] `isErrorSent` is absent after a plain end
 */
async function logEnd(broker, handle, text, { isErrorSent, steps = [] } = {}) {
  const archived = (await broker.archive({ conversation: handle }).toArray()).length;
  const copies = archived === 0 ? "" : ` (${counted(archived, "message")} archived)`;
  if (isErrorSent === undefined) return log(`${text}${copies}.`, { data: { archived } });
  const error = isErrorSent ? "It sent an Error." : "The other side had already ended, so no Error was sent.";
  log(`${text}${copies}. ${error}`, { steps, data: { archived, isErrorSent } });
}

const archiveCopy = () => /** @type {HTMLInputElement} */ (byId("archive-copy")).checked;

/** @param {Broker} broker */
function wireCounter(broker) {
  const form = /** @type {HTMLFormElement} */ (byId("order-form"));
  onSubmit("dish", "Place the order", async (dish) => {
    const fields = new FormData(form);
    const order = { dish, count: Number(fields.get("count")) };
    const handle = await shop.placeOrder(broker, order, String(fields.get("conversation")));
    const info = await broker.conversation(handle).info();
    log(`The counter sent an order in conversation ${shortId(info?.conversationId ?? handle)}: ${order.count} × ${order.dish}.`);
  });

  onPress("counter-receive", "Receive the next answer", async () => {
    const answer = await shop.receiveAnswer(broker);
    if (answer) log(received(answer, "The counter"));
    else log("Nothing is ready for the counter. Confirm an order in the kitchen first.", { kind: "note" });
  }, actInTurn);

  wireConversations("counter-talks", {
    end: async (handle, id) => {
      await broker.endConversation(handle, { archive: archiveCopy() });
      await logEnd(broker, handle, `The counter ended conversation ${id}`);
    },
    undo: async (handle, id) => {
      const result = await shop.undoOrders(broker, handle, archiveCopy());
      const undid = result.steps.length > 0 ? "undid its retained messages, newest first" : "had retained nothing to undo";
      await logEnd(broker, handle, `The counter ${undid}, and ended conversation ${id}`, result);
    },
  });
}

/** @param {Broker} broker */
function wireKitchen(broker) {
  wireTray();
  const receive = byId("kitchen-receive");
  receive.addEventListener("click", () => {
    if (receive.getAttribute("aria-disabled") === "true") return;
    // At once: there is one tray, so a second transaction must not begin while the first one receives.
    receive.setAttribute("aria-disabled", "true");
    void act("The kitchen’s transaction", async () => {
      try {
        const { choice, message, isErrorSent } = await shop.takeOrder(broker, chooseOnTray);
        if (!message) log("Nothing is ready for the kitchen. Place an order at the counter first.", { kind: "note" });
        else if (choice === "drop") log("The transaction was rolled back. The message can be received again.");
        else if (choice === "confirm") log(`${received(message, "The kitchen")} Confirmed, committed.`);
        else await logEnd(broker, message.conversationHandle, `${received(message, "The kitchen")} ${choice === "reject" ? "Rejected" : "Ended"}, committed`, { isErrorSent });
      } finally {
        receive.removeAttribute("aria-disabled");
        clearTray();
      }
    });
  });

  /** @param {string} handle @param {string} id @param {boolean} rejected */
  async function end(handle, id, rejected) {
    if (await shop.isHeld(broker, handle)) log(`Conversation ${id} is in an open transaction. It ends after you commit or roll back.`, { kind: "note" });
    let isErrorSent;
    if (rejected) isErrorSent = await shop.reject(broker, handle);
    else await broker.endConversation(handle);
    await logEnd(broker, handle, `The kitchen ended conversation ${id}`, { isErrorSent });
  }
  wireConversations("kitchen-talks", {
    ready: async (handle, id) => { await shop.sayReady(broker, handle); log(`The kitchen sent Ready in conversation ${id}.`); },
    end: (handle, id) => end(handle, id, false),
    reject: (handle, id) => end(handle, id, true),
  });
}

/**
 * @param {string} table
 * @param {Record<string, (handle: string, shortId: string) => Promise<void>>} actions
 */
function wireConversations(table, actions) {
  byId(table).addEventListener("click", (event) => {
    const button = /** @type {HTMLElement} */ (event.target).closest("button");
    const row = button?.closest("tr");
    const action = actions[button?.dataset.action ?? ""];
    if (!button || !row || !action) return;
    void act(button.getAttribute("aria-label") ?? "", () => action(row.dataset.handle ?? "", shortId(row.dataset.conversation ?? "")));
  });
}

/** @param {Broker} broker @param {"counter" | "kitchen"} id @param {string} queue @param {() => void} refresh */
function wireRetention(broker, id, queue, refresh) {
  const retention = /** @type {HTMLInputElement} */ (byId(`${id}-retention`));
  retention.addEventListener("change", () => void act(`Retention of ${queue}`, async () => {
    const on = retention.checked;
    await broker.alterQueue(queue, { retention: on });
    log(on ? `${queue} keeps messages from now on.` : `${queue} keeps no further messages; those already kept stay until this side ends.`);
  }).finally(refresh));
}

/** @param {Broker} broker */
function wirePage(broker) {
  onPress("purge", "Empty the archive", async () => {
    const gone = await broker.purgeArchive(Date.now() + 1);
    logResult(gone, `${counted(gone, "message")} deleted from the archive.`, "The archive is already empty.");
  });
  onPress("start-over", "Start over", async () => {
    await broker.close();
    await deleteBroker(DATABASE);
    location.reload();
  });
  broker.addEventListener("message-dropped", logDropped);
  broker.addEventListener("queue-disabled", logQueueDisabled);
  wireQueueNotices((action) => action(broker));
  broker.addEventListener("close", ({ detail }) => {
    byId("panels").inert = true;
    setText(byId("state"), `The broker was closed (${detail.reason}). Reload the page to go on.`);
  });
}

async function start() {
  try {
    const broker = await shop.openShop();
    const view = liveView(broker, (error) => logRefusal("Reading the queues", error));
    wireCounter(broker);
    wireKitchen(broker);
    wireRetention(broker, "counter", COUNTER.queue, view.refresh);
    wireRetention(broker, "kitchen", KITCHEN.queue, view.refresh);
    wirePage(broker);
    await firstOrder(broker);
    await view.showNow();
    setText(byId("facts"), `Everything on this page is kept in the IndexedDB database “${broker.name}” (broker instance ${broker.instanceId}).`);
    setText(byId("state"), "");
    const panels = byId("panels");
    panels.inert = false;
    panels.removeAttribute("aria-busy");
    outcome.conversation = "done";
  } catch (error) {
    setText(byId("state"), `The demo could not start. ${reason(error)}`);
    outcome.conversation = `failed: ${reason(error)}`;
  }
}

void start();
