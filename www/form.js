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

/** @typedef {{ state: "sending" | "sent" | "saved" | "problem" | "", text: string, messageId?: string }} Outcome */

/** @type {Outcome} */
const NOTHING = { state: "", text: "" };
/** What became of the last order when it was placed. */
let last = NOTHING;

/** A saved order may since have been sent, refused or discarded, in any tab. @returns {Outcome} */
function currentOutcome() {
  const { unsent } = offline;
  if (last.state !== "saved" && last.state !== "") return last;
  if (unsent.error) return { state: "problem", text: "This browser’s storage can’t be read." };
  const isWaiting = unsent.getSnapshot()?.some((row) => row.messageId === last.messageId && row.state !== "failed");
  return isWaiting ? last : NOTHING;
}

/** @returns {void} */
function showOutcome() {
  const { state, text } = currentOutcome();
  setText(byId("outcome"), text);
  byId("outcome").dataset.state = state;
}

/** @param {Outcome["state"]} state @param {string} text @param {string} [messageId] @returns {void} */
function say(state, text, messageId) {
  last = { state, text, messageId };
  showOutcome();
}

/** Only this server's 422 has a body that is meant for users. @param {number} status @param {string} [body] @returns {string} */
const reasonFor = (status, body) => (status === 422 && body ? body : "The server could not take this order.");

/** @param {string} dish @returns {Promise<void>} */
async function place(dish) {
  say("sending", "Sending…");
  const response = await offline.fetch(ORDERS, {
    method: "POST",
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify({ dish }),
  });
  // A direct refusal is not queued, so the dish stays in the form.
  if (!response.ok) return say("problem", `Refused: ${reasonFor(response.status, await response.text())}`);
  input.value = "";
  if (isQueued(response)) say("saved", `Saved on this device: ${dish}`, (await response.json()).messageId);
  else say("sent", `Sent: ${dish}`);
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
    say("problem", "The order could not be sent or saved. Try again.");
  });
  input.readOnly = false;
});

offline.unsent.subscribe((requests) => {
  showOutcome();
  byId("inspect").hidden = !requests?.length;
  void showServer();
});

// The queue would try again by itself after its back-off. `flush` ends that wait.
connectSwitches(() => offline.flush().catch(console.warn));
byId("place").removeAttribute("disabled");
document.documentElement.dataset.form = "done";
