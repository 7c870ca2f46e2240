// @ts-check
// The demo's view of its server: the two switches, and the orders that have arrived. An application needs none of this.
import { byId, el, keyed, noteMore } from "./dom.js";
import { afterClick } from "./input.js";

/** @typedef {{ online: boolean, open: boolean }} Switches */
/** @typedef {Switches & { orders: { key: string, number: number, dish: string }[] }} Board */

/** Requests go one at a time, so that changes arrive in order. */
let last = Promise.resolve();

/** @param {Board} board @returns {void} */
function render({ online, open, orders }) {
  /** @type {HTMLInputElement} */ (byId("online")).checked = online;
  /** @type {HTMLInputElement} */ (byId("open")).checked = open;
  byId("switches").removeAttribute("disabled");
  byId("switches").removeAttribute("aria-busy");
  keyed(byId("received"), orders, {
    key: ({ key }) => key,
    create: ({ number, dish }) =>
      el("li", { class: "fresh" }, el("strong", {}, dish), el("span", { class: "chip" }, `order ${number}`)),
    update() {},
  });
  const total = orders[0]?.number ?? 0;
  noteMore("received", total > orders.length, orders.length, total);
}

/** Shows the state of the server, after making `change`. Never rejects. @param {Partial<Switches>} [change] @returns {Promise<void>} */
export function showServer(change) {
  const mine = last.then(async () => {
    /** @type {Board | undefined} */
    const board = await fetch("/form/board", change && { method: "PATCH", body: JSON.stringify(change) })
      .then((response) => (response.ok ? response.json() : undefined))
      .catch(() => undefined); // The notice reports it.
    await afterClick();
    byId("no-server").hidden = board !== undefined;
    // An older answer would put back a switch that the user has just moved.
    if (board && mine === last) render(board);
  });
  last = mine;
  return mine;
}

/** @param {() => unknown} onOnline called when the user has brought the server back @returns {void} */
export function connectSwitches(onOnline) {
  byId("switches").addEventListener("change", async ({ target }) => {
    const { id, checked } = /** @type {HTMLInputElement} */ (target);
    byId("switches").setAttribute("aria-busy", "true");
    await showServer({ [id]: checked });
    if (id === "online" && checked) onOnline();
  });
  // Another tab may have moved a switch or placed an order.
  addEventListener("focus", () => showServer());
}
