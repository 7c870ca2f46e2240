import type { Broker, Live, Message, PendingMessage } from "pocket-broker";
import type { StoredRequest } from "pocket-broker/http";
import { stage } from "pocket-broker/outbox";
import { emptyNote, type Note, type NotesDatabase, type ServerNote } from "./database";

export type State = "synced" | "waiting" | "retrying" | "conflict" | "failed";
export type Sync = { broker: Broker; pending: Live<PendingMessage[]> };
const definitions = { queues: { changes: {} } };
const headers = { "Content-Type": "application/json" };

/** Stores an edit and its request in one transaction. The request replaces the note's unsent ones. */
export function save(db: NotesDatabase, id: string, changes: Partial<Note>): Promise<Note> {
  return db.transaction("rw", db.notes, db.outbox, async () => {
    const old = (await db.notes.get(id)) ?? emptyNote(id);
    const note = { ...old, ...changes, edit: old.edit + 1 };
    const body = JSON.stringify({ localId: id, edit: note.edit, text: note.text });
    const request: StoredRequest = { url: `${location.origin}/api/notes`, method: "POST", headers, body };
    await db.notes.put(note);
    await stage<typeof definitions>(db.outbox, "changes", request, { key: id, replace: true, delay: 500 });
    return note;
  });
}

/** Ends a conflict by saving on top of the server's version: this device's text to retry, the server's to discard. */
export function resolve(db: NotesDatabase, id: string, { version }: ServerNote, text: string): Promise<Note> {
  return save(db, id, { text, version, conflict: undefined });
}

/** `pending` is missing until the engine has loaded, so only the note itself can tell that it is synced. */
export function stateOf(note: Note, pending?: PendingMessage): State {
  if (note.confirmedEdit === note.edit) return "synced";
  if (note.conflict) return "conflict";
  return pending?.state === "retrying" || pending?.state === "failed" ? pending.state : "waiting";
}

/** Loads the engine, and sends one account's changes with that account's `fetch` until the broker is closed. */
export async function startSync(db: NotesDatabase, fetch: typeof window.fetch): Promise<Sync> {
  const { openBroker, watch } = await import("pocket-broker");
  const { replay } = await import("pocket-broker/http");
  // Once the server has assigned an id, the stored POST goes out as a PUT to that id.
  async function withServerId(request: Request, { key }: Message): Promise<Request> {
    const note = await db.notes.get(String(key));
    if (!note?.serverId) return request;
    const url = `${request.url}/${note.serverId}?base=${note.version}`;
    return new Request(url, { method: "PUT", headers, body: await request.text() });
  }
  async function storeAnswer(response: Response, { key }: Message): Promise<"done" | undefined> {
    if (!response.ok && response.status !== 412) return;
    const copy: ServerNote = await response.json();
    const confirmed = { confirmedEdit: copy.edit, version: copy.version, conflict: undefined };
    await db.notes.update(String(key), { serverId: copy.id, ...(response.ok ? confirmed : { conflict: copy }) });
    return "done";
  }
  const broker = await openBroker(`changes of ${db.account}`, { definitions });
  broker.relay({ database: db.name, store: "outbox" });
  broker.activate("changes", replay({ fetch, request: withServerId, onResponse: storeAnswer }));
  return { broker, pending: watch(broker, (views) => views.pending("changes").toArray()) };
}
