// @ts-check
// Shows the broker that ?db= names, at the timeline of &conversation= if that is given, or lists the brokers of this origin.
// Not imported through broker.js, which would make every demo page download the inspector.
import { listBrokers } from "../pkg/dist/inspector.js";

/** @param {string} selector */
const find = (selector) => /** @type {HTMLElement} */ (document.querySelector(selector));

async function showBrokers() {
  find("#chooser").hidden = false;
  const names = await listBrokers();
  find("#state").textContent = names.length > 0 ? "Choose one to inspect." : "There are none yet. Open the demo or your application, then reload this page.";
  for (const db of names) {
    const link = Object.assign(document.createElement("a"), { href: `?${new URLSearchParams({ db })}`, textContent: db });
    find("#brokers").appendChild(document.createElement("li")).append(link);
  }
}

const query = new URLSearchParams(location.search);
const db = query.get("db");
if (db) {
  document.title = `${db} · ${document.title}`;
  const inspector = Object.assign(document.createElement("broker-inspector"), { db });
  inspector.setAttribute("conversation", query.get("conversation") ?? "");
  inspector.toggleAttribute("history", true);
  find("main").append(inspector);
} else {
  await showBrokers().catch((error) => { find("#state").textContent = error.message; });
}
document.documentElement.dataset.opened = "done";
