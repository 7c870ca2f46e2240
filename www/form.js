// @ts-check
// An order form that works offline. An application imports from "pocket-broker/fetch" and "pocket-broker/unsent".
import { createOfflineFetch, isQueued } from "../pkg/dist/fetch.js";
import "../pkg/dist/unsent.js";
import { byId, setText } from "./dom.js";
import { connectSwitches, showServer } from "./form-board.js";

const ORDERS = "/form/orders";
const offline = createOfflineFetch("pocket-broker-form", { match: ORDERS });
// This server remembers idempotency keys, so a refusal also proves that no earlier try was saved.
Object.assign(byId("unsent"), { offline, texts: { heading: "Unsent orders", refused: "Refused.", earlier: "" } });

/** @type {HTMLInputElement} */
const input = byId("dish");

/** @param {string} text @param {{ isProblem?: boolean }} [options] @returns {void} */
function say(text, { isProblem = false } = {}) {
  setText(byId("outcome"), text);
  byId("outcome").classList.toggle("problem", isProblem);
}

/** Only this server's 422 has a body that is meant for users. @param {number} status @param {string} [body] @returns {string} */
const reasonFor = (status, body) => (status === 422 && body ? body : "The server could not take this order.");

/** @param {string} dish @returns {Promise<void>} */
async function place(dish) {
  say("Sending…");
  const response = await offline.fetch(ORDERS, {
    method: "POST",
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify({ dish }),
  });
  // A direct refusal is not queued, so the dish stays in the form.
  if (!response.ok) return say(`Refused: ${reasonFor(response.status, await response.text())}`, { isProblem: true });
  input.value = "";
  say(isQueued(response) ? `Saved on this device: ${dish}` : `Sent: ${dish}`);
  void showServer();
}

byId("order-form").addEventListener("submit", async (event) => {
  event.preventDefault();
  // One order at a time. Unlike `disabled`, `readOnly` keeps the focus.
  if (input.readOnly) return;
  input.readOnly = true;
  await place(input.value).catch((error) => {
    // An error's own message is written for developers.
    console.warn(error);
    say("The order could not be sent or saved. Try again.", { isProblem: true });
  });
  input.readOnly = false;
});

offline.unsent.subscribe((requests) => {
  if (offline.unsent.error) say("This browser’s storage can’t be read.", { isProblem: true });
  byId("inspect").hidden = !requests?.length;
  if (requests?.length === 0 && byId("outcome").textContent?.startsWith("Saved")) say("");
  void showServer();
});

// The queue would try again by itself after its back-off. `flush` ends that wait.
connectSwitches(() => offline.flush().catch(console.warn));
byId("place").removeAttribute("disabled");
document.documentElement.dataset.form = "done";
