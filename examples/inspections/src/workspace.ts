// Connects one user's database and queue to the page.
import { liveQuery } from "dexie";
import { requestFor } from "./api";
import { type Entry, UserDatabase } from "./database";
import { attempt, find, onSubmit, setText, showProblem } from "./dom";
import { type Actions, showList } from "./list";
import { isSignedIn, onSessionChange } from "./session";
import { type Snapshot, summaryOf } from "./status";
import { save, startSync } from "./sync";

export function openWorkspace(user: string): void {
  const db = new UserDatabase(user);
  let entries: Entry[] | undefined;
  let pending: Snapshot["pending"];

  // Nothing waits for the engine to load, so records can be saved before it has, and if it fails to.
  const sync = startSync(db, (messages) => {
    pending = messages && new Map(messages.map((message) => [message.key, message]));
    render();
  });

  const actions: Actions = {
    async add(draft) {
      const entry = await db.complete(draft);
      await save(db, entry, requestFor(entry));
    },
    retry: async (key) => (await sync).retry(key),
    discard: async (key) => (await sync).discard(await db.family(key)),
  };
  const resume = async () => (await sync).resume();

  function render(): void {
    if (!entries) return;
    const snapshot = { entries, pending, isSignedIn: isSignedIn(user), isOnline: navigator.onLine };
    const isRetrying = [...(pending?.values() ?? [])].some(({ state }) => state === "retrying");
    showList(snapshot, actions);
    setText(find("#summary p"), summaryOf(snapshot));
    find("#send-now").hidden = !(isRetrying && snapshot.isSignedIn && snapshot.isOnline);
    find("#work").hidden = false;
  }

  function followSession(): void {
    if (isSignedIn(user)) resume().catch(showProblem);
    render();
  }

  liveQuery(() => db.all()).subscribe((stored) => {
    entries = stored;
    render();
  }, showProblem);
  for (const type of ["online", "offline"]) addEventListener(type, render);
  onSessionChange(followSession);
  followSession();
  sync.catch(showProblem);

  const site = find<HTMLInputElement>("#new-inspection input");
  onSubmit(find("#new-inspection"), () => actions.add({ kind: "inspection", text: site.value }));
  find("#send-now").addEventListener("click", () => attempt(resume));
}
