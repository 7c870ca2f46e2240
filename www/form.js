// @ts-check
// An order form that works offline. An application imports these two functions from "pocket-broker/fetch".
import { createOfflineFetch, isQueued } from "../pkg/dist/fetch.js";
import { byId, el, keyed, setText } from "./dom.js";
import { connectSwitches, showServer } from "./form-board.js";

/** @typedef {import("../pkg/dist/fetch.js").PendingMessage<import("../pkg/dist/fetch.js").StoredRequest>} Unsent */

const ORDERS = "/form/orders";
const offline = createOfflineFetch("pocket-broker-form", { match: ORDERS });

/** @type {HTMLInputElement} */
const input = byId("dish");

/** @param {string} text @param {{ isProblem?: boolean }} [options] @returns {void} */
function say(text, { isProblem = false } = {}) {
  setText(byId("outcome"), text);
  byId("outcome").classList.toggle("problem", isProblem);
}

/** The user reads `text`, because an error's own message is written for developers. @param {string} text @param {unknown} error @returns {void} */
function report(text, error) {
  console.warn(error);
  say(text, { isProblem: true });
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

/** @param {string} label @param {string} dish @param {() => Promise<number>} act @returns {HTMLButtonElement} */
function action(label, dish, act) {
  const button = el("button", { type: "button", class: "small", "aria-label": `${label} ${dish}` }, label);
  button.addEventListener("click", () => {
    say("");
    act().catch((error) => report(`${label} did not work. Try again.`, error));
  });
  return button;
}

/** @param {Unsent} request @returns {HTMLLIElement} */
function rowFor({ messageId, state, headers, body: request }) {
  const { dish } = JSON.parse(String(request.body));
  if (state !== "failed") return el("li", {}, el("strong", {}, dish), el("span", { class: "chip" }, "waiting"));
  return el(
    "li",
    {},
    el("strong", {}, dish),
    el("span", { class: "chip problem" }, "refused"),
    el("p", { class: "hint" }, reasonFor(Number(headers.HttpStatus), headers.HttpBody)),
    el(
      "p",
      { class: "actions" },
      action("Retry", dish, () => offline.retry({ messageId })),
      action("Discard", dish, () => offline.cancel({ messageId })),
    ),
  );
}

byId("order-form").addEventListener("submit", async (event) => {
  event.preventDefault();
  // One order at a time. Unlike `disabled`, `readOnly` keeps the focus.
  if (input.readOnly) return;
  input.readOnly = true;
  await place(input.value).catch((error) => report("The order could not be sent or saved. Try again.", error));
  input.readOnly = false;
});

// The second click of a double click would submit the emptied form, or discard the row that has moved up.
byId("browser").addEventListener(
  "click",
  (event) => {
    if (event.detail < 2) return;
    event.preventDefault();
    event.stopPropagation();
  },
  { capture: true },
);

offline.unsent.subscribe((requests) => {
  keyed(byId("unsent"), requests ?? [], {
    key: ({ messageId, state }) => `${messageId} ${state === "failed"}`,
    create: rowFor,
    update() {},
    rest: byId("unsent-title"),
  });
  // No value means "not known", which is not the same as none.
  setText(
    byId("no-unsent"),
    requests ? "None." : offline.unsent.error ? "This browser’s storage can’t be read." : "Loading…",
  );
  byId("inspect").hidden = !requests?.length;
  if (requests?.length === 0 && byId("outcome").textContent?.startsWith("Saved")) say("");
  void showServer();
});

// The queue would try again by itself after its back-off. `flush` ends that wait.
connectSwitches(() => offline.flush().catch(console.warn));
byId("place").removeAttribute("disabled");
document.documentElement.dataset.form = "done";
