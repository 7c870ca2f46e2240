import { liveQuery } from "dexie";
import { Card } from "./card";
import { type Note, NotesDatabase } from "./database";
import { clearServer, demoFetch, showServer } from "./demo";
import { find, ignoreSecondClick } from "./dom";
import { currentAccount, setAccount } from "./session";
import { type Sync, save, startSync } from "./sync";

const list = find("#notes");
const problem = find("#problem");
const notCreated = find("#not-created");
const warning = find<HTMLDialogElement>("#warning");

/** Shows one account's notes and syncs them, until `signal` aborts. */
function openAccount(account: string, signal: AbortSignal): void {
  const db = new NotesDatabase(account);
  const cards = new Map<string, Card>();
  let notes: Note[] = [];
  let sync: Sync | undefined;
  let createdId: string | undefined;
  let serverVersions: string | undefined;

  function report(text: string, banner = problem): void {
    if (!signal.aborted) banner.textContent = text;
  }

  function render(): void {
    if (signal.aborted) return;
    const pending = sync?.pending.getSnapshot() ?? [];
    for (const note of notes) {
      const card = cards.get(note.id) ?? new Card(db, note);
      card.update(
        note,
        pending.find(({ key }) => key === note.id),
      );
      if (cards.has(note.id)) continue;
      cards.set(note.id, card);
      list.prepend(card.element);
      if (note.id === createdId) card.editor.focus();
    }
  }

  const subscription = liveQuery(() => db.notes.orderBy("createdAt").toArray()).subscribe({
    next(all) {
      notes = all;
      render();
      find("#empty").hidden = notes.length > 0;
      const versions = notes.map((note) => note.conflict?.version ?? note.version).join();
      if (versions !== serverVersions) showServer(account);
      serverVersions = versions;
    },
    error: (error) => report(`The notes could not be read: ${error}`),
  });

  // Saving does not wait for this.
  async function start(): Promise<void> {
    try {
      sync = await startSync(db, demoFetch(account));
      if (signal.aborted) await sync.broker.close();
      else sync.pending.subscribe(render);
    } catch (error) {
      report(`Sync could not start, so notes stay on this device until you reload the page. ${error}`);
    }
  }
  start();

  find("#new-note").addEventListener(
    "click",
    () => {
      createdId = crypto.randomUUID();
      notCreated.textContent = "";
      save(db, createdId, {}).catch((error) => report(`The note could not be created: ${error}`, notCreated));
    },
    { signal },
  );

  find("#sign-out").addEventListener(
    "click",
    async () => {
      // This read waits for running saves, which may not be on the screen yet.
      notes = await db.notes
        .orderBy("createdAt")
        .toArray()
        .catch(() => notes);
      render();
      const states = [...cards.values()].map(({ state }) => state).filter((state) => state !== "synced");
      if (states.length === 0) return switchTo(null);
      find("#unsent").textContent =
        states.length === 1 ? "1 note has unsent changes" : `${states.length} notes have unsent changes`;
      find("#unsaved").hidden = !states.includes("unsaved");
      warning.showModal();
    },
    { signal },
  );

  addEventListener("online", () => showServer(account), { signal });

  signal.addEventListener("abort", async () => {
    subscription.unsubscribe();
    list.replaceChildren();
    for (const banner of [problem, notCreated]) banner.textContent = "";
    clearServer();
    await sync?.broker.close();
    db.close();
  });
}

let session = new AbortController();

function showCurrentAccount(): void {
  const account = currentAccount();
  session.abort();
  session = new AbortController();
  warning.close();
  find("#account").textContent = account;
  find("#signed-out").hidden = account !== null;
  for (const selector of ["#signed-in", "#toolbar"]) find(selector).hidden = account === null;
  if (account !== null) openAccount(account, session.signal);
}

function switchTo(account: string | null): void {
  setAccount(account);
  showCurrentAccount();
}

for (const button of document.querySelectorAll<HTMLButtonElement>("#signed-out button")) {
  button.addEventListener("click", () => switchTo(button.value));
}
find("#stay").addEventListener("click", () => warning.close());
find("#sign-out-anyway").addEventListener("click", () => switchTo(null));
addEventListener("click", ignoreSecondClick, { capture: true });
// The second press on New note would take the focus from the new note.
find("#new-note").addEventListener("mousedown", ignoreSecondClick);
// Another tab has signed in or out. A page in the back/forward cache misses `storage` events.
for (const type of ["storage", "pageshow"]) {
  addEventListener(type, () => {
    if ((currentAccount() ?? "") !== find("#account").textContent) showCurrentAccount();
  });
}
showCurrentAccount();
