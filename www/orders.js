// @ts-check
// Opens the order book, gives it its way to the server, and wires the controls.
import { act, onPress, onSubmit } from "./actions.js";
import { byId, setText } from "./dom.js";
import { wireErrorQueue } from "./error-queue.js";
import * as book from "./orders-book.js";
import { retryPhotos, sendPhotos } from "./orders-photos.js";
import { livePhotos, showOfferedPhotos } from "./orders-photos-view.js";
import { watchBoard } from "./orders-server.js";
import { liveBook, showBoard, whyWaiting } from "./orders-view.js";
import { wireQueueNotices } from "./queue-notices.js";
import { log, logDropped, logRefusal, logResult } from "./view-log.js";
import { counted, reason } from "./words.js";

/** @typedef {import("./broker.js").Broker} Broker */

/** For whoever waits for the page: "done" once it can be used. */
const outcome = document.documentElement.dataset;
const tab = crypto.randomUUID().slice(0, 4);
/** Where the tabs tell each other who transmits; the key in localStorage. */
const TRANSMITTER = "pocket-broker-orders:transmitter";
/** Orders that leave together are told together. */
const TOGETHER = 200;

/** @param {string} id */
const valueOf = (id) => /** @type {HTMLInputElement | HTMLSelectElement} */ (byId(id)).value;

// ── who transmits ──

function showTransmitter() {
  const name = localStorage.getItem(TRANSMITTER);
  setText(byId("transmitter"), name === null ? "" : `Only one tab sends. The last attempt was made by tab ${name}${name === tab ? ", this one" : ""}.`);
}

function toldOfAttempt() {
  localStorage.setItem(TRANSMITTER, tab);
  showTransmitter();
}

// ── the browser's side ──

/** @param {Broker} broker */
async function attempt(broker) {
  const { sent } = await broker.transmit();
  const remaining = (await book.waitingOrders(broker)).length;
  const left = remaining === 0 ? "None is waiting." : `${counted(remaining, "order is", "orders are")} still waiting.`;
  logResult(sent, `${counted(sent, "order")} sent. ${left}`, `No order was sent. ${left}`);
}

/** @param {Broker} broker */
function wireBook(broker) {
  onSubmit("dish", "Place the order", async (dish) => {
    const order = { table: valueOf("table"), dish, count: Number(valueOf("portions")) };
    await book.placeOrder(broker, order);
    log(`${book.orderName(order)} for ${order.table} is stored.`);
  });
  onPress("attempt", "Try now", () => attempt(broker));
  onPress("take", "Receive all", async () => {
    const count = await book.takeReceipts(broker);
    logResult(count, `${counted(count, "receipt")} received.`, "There is no receipt to receive.");
  });
  wireQueueNotices((action) => action(broker));
  wireErrorQueue((action) => action(broker), "waits to be sent again");
}

/** @param {Broker} broker */
function wireEvents(broker) {
  let left = 0;
  broker.addEventListener("message-transmitted", () => {
    left += 1;
    if (left === 1) setTimeout(() => {
      log(`The server acknowledged ${counted(left, "order")}.`);
      left = 0;
    }, TOGETHER);
  });
  broker.addEventListener("transmission-failed", ({ detail }) => act("Reading the order book", async () => {
    const table = (await broker.transmissionQueue({ conversation: detail.conversationHandle }).first())?.body?.table;
    if (table) log(`${table} is waiting. ${whyWaiting(book.lastStatus(table))}`, { kind: "note" });
  }));
  broker.addEventListener("message-failed", ({ detail }) => {
    if (detail.queue === book.PHOTOS) return;
    const error = /** @type {{ message?: string }} */ (detail.error);
    log(`An order was refused, and is in the error queue. ${error?.message}`, { kind: "note" });
  });
  broker.addEventListener("message-dropped", logDropped);
  broker.addEventListener("close", ({ detail }) => {
    byId("panels").inert = true;
    setText(byId("state"), `The broker was closed (${detail.reason}). Reload the page to go on.`);
  });
}

// ── the server's side ──

/** @param {Broker} broker @param {ReturnType<typeof watchBoard>} board */
function wireServer(broker, board) {
  const network = /** @type {HTMLInputElement} */ (byId("network"));
  network.addEventListener("change", () => void act("The network", async () => {
    const isOn = network.checked;
    await board.change({ network: isOn });
    log(isOn ? "The network is on." : "The network is off. New orders wait in this browser.");
    // As the broker does by itself when the browser says “online”.
    if (isOn) await Promise.all([broker.transmit(), retryPhotos(broker)]);
  }).finally(board.refresh));
  byId("behaviour").addEventListener("change", () => void act("The server", async () => {
    const { value, selectedOptions } = /** @type {HTMLSelectElement} */ (byId("behaviour"));
    const what = selectedOptions[0]?.textContent;
    await board.change({ behaviour: value });
    log(`When an order arrives, the server ${what}.`);
  }).finally(board.refresh));
}

function showNoServer() {
  const notice = byId("no-server");
  notice.hidden = false;
  setText(notice, "The demo server can’t be reached. Run “make demo” again. Orders and photos wait until then.");
}

async function start() {
  try {
    setText(byId("tab"), tab);
    document.title = `Tab ${tab} · ${document.title}`;
    const broker = await book.openBook();
    const view = liveBook(broker, (error) => logRefusal("Reading the order book", error));
    const showPhotos = livePhotos(broker);
    const board = watchBoard((found) => {
      byId("no-server").hidden = true;
      const { network } = outcome;
      showBoard(found);
      showOfferedPhotos(found.photos);
      showPhotos();
      if (outcome.network !== network) view.refresh();
    }, showNoServer);
    wireBook(broker);
    wireEvents(broker);
    wireServer(broker, board);
    broker.addEventListener("changed", ({ detail }) => { if (detail.transmission || detail.queues.includes(book.PHOTOS)) void board.refresh(); });
    addEventListener("storage", showTransmitter);
    showTransmitter();
    onPress("start-over", "Start over", async () => {
      await board.forget();
      await book.forgetBook(broker);
      localStorage.removeItem(TRANSMITTER);
      location.reload();
    });
    const { length } = await book.waitingOrders(broker);
    if (length > 0) log(`${counted(length, "order was", "orders were")} still waiting from an earlier visit.`, { kind: "note" });
    await board.refresh();
    await view.showNow();
    await book.routeOrders(broker, tab, toldOfAttempt);
    sendPhotos(broker);
    setText(byId("state"), "");
    const panels = byId("panels");
    panels.inert = false;
    panels.removeAttribute("aria-busy");
    outcome.opened = "done";
  } catch (error) {
    setText(byId("state"), `The page could not start. ${reason(error)}`);
    outcome.opened = `failed: ${reason(error)}`;
  }
}

void start();
