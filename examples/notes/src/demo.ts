// Controls that a real app would not have: a simulated outage, and a view of the server.
import type { ServerNote } from "./database";
import { find, instantiate } from "./dom";
import { fetchAs } from "./session";

const offline = find<HTMLInputElement>("#offline");
const list = find("#server-notes");
const status = find("#server-status");
let latestLoad = 0;

function showConnection(): void {
  find("#offline-banner").hidden = navigator.onLine && !offline.checked;
}

// The broker retries at once when the browser fires `online`.
offline.addEventListener("change", () => dispatchEvent(new Event(offline.checked ? "offline" : "online")));
addEventListener("online", showConnection);
addEventListener("offline", showConnection);
showConnection();

/** The account's `fetch`, which fails while "Work offline" is on. */
export function demoFetch(account: string): typeof fetch {
  return (input, init) =>
    offline.checked ? Promise.reject(new TypeError("Working offline.")) : fetchAs(account, input, init);
}

/** Lists an account's notes as the server has them. It stands for another device, so it ignores "Work offline". */
export async function showServer(account: string, change?: ServerNote): Promise<void> {
  const load = ++latestLoad;
  try {
    if (change) await fetchAs(account, `/api/notes/${change.id}/change-elsewhere`, { method: "POST" });
    const notes: ServerNote[] = await (await fetchAs(account, "/api/notes")).json();
    if (load !== latestLoad) return;
    list.replaceChildren(...notes.reverse().map((note) => itemOf(account, note)));
    status.textContent = notes.length === 0 ? "The server has no notes for this account." : "";
    if (change) list.querySelector<HTMLElement>(`[data-id="${CSS.escape(change.id)}"] button`)?.focus();
  } catch {
    if (load === latestLoad) status.textContent = "The server cannot be reached.";
  }
}

export function clearServer(): void {
  latestLoad += 1;
  list.replaceChildren();
  status.textContent = "";
}

function itemOf(account: string, note: ServerNote): HTMLElement {
  const item = instantiate("#server-note");
  item.dataset.id = note.id;
  find(".name", item).textContent = `Note ${note.id}, version ${note.version}`;
  find(".text", item).textContent = note.text;
  find("button", item).ariaLabel = `Change on another device: note ${note.id}`;
  find("button", item).addEventListener("click", () => showServer(account, note));
  return item;
}
