// Controls that a real app would not have: a simulated outage, and a view of the server.
import type { ServerNote } from "./database";
import { find, instantiate, setText } from "./dom";
import { fetchAs } from "./session";

const offline = find<HTMLInputElement>("#offline");
const list = find("#server-notes");
const status = find("#server-status");
const items = new Map<string, HTMLElement>();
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
export async function showServer(account: string, changeId?: string): Promise<void> {
  const load = ++latestLoad;
  showStatus("waiting", "Asking the server…");
  try {
    if (changeId) await ask(account, "POST", `/api/notes/${changeId}/change-elsewhere`);
    const notes = (await ask(account, "GET", "/api/notes")) as ServerNote[];
    if (load !== latestLoad) return;
    showNotes(account, notes);
    showStatus("read", notes.length === 0 ? "The server has no notes for this account." : "");
  } catch (error) {
    if (load === latestLoad) showStatus("unknown", `This list may be out of date. ${(error as Error).message}`);
  }
}

async function ask(account: string, method: string, path: string): Promise<unknown> {
  const response = await fetchAs(account, path, { method, signal: AbortSignal.timeout(10_000) }).catch(() => {
    throw new Error("The server did not answer.");
  });
  if (!response.ok) throw new Error(`The server answered ${response.status}.`);
  return response.json();
}

function showStatus(state: "waiting" | "read" | "unknown", text: string): void {
  status.dataset.list = state;
  status.textContent = text;
}

export function clearServer(): void {
  latestLoad += 1;
  list.replaceChildren();
  items.clear();
  status.textContent = "";
}

/** Updates the items in place, so that a click or the focus on a button survives. */
function showNotes(account: string, notes: ServerNote[]): void {
  for (const [id, item] of items) {
    if (notes.some((note) => note.id === id)) continue;
    item.remove();
    items.delete(id);
  }
  for (const { id, version, text } of notes) {
    const item = items.get(id) ?? addItem(account, id);
    setText(find(".name", item), `Note ${id}, version ${version}`);
    setText(find(".text", item), text);
  }
}

function addItem(account: string, id: string): HTMLElement {
  const item = instantiate("#server-note");
  find("button", item).ariaLabel = `Change on another device: note ${id}`;
  find("button", item).addEventListener("click", () => showServer(account, id));
  // At the top, it would move another note's button under the pointer.
  list.append(item);
  items.set(id, item);
  return item;
}
