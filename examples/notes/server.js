// A stand-in for your server. It keeps everything in memory, and takes the bearer token for the account's name.
import { randomBytes } from "node:crypto";
import { json } from "node:stream/consumers";

const MAX_LENGTH = 10_000;

/**
 * @typedef {import("./src/database").ServerNote & { localId: string, changedElsewhere: number }} Note
 *   `changedElsewhere` is the last version that another device wrote.
 * @typedef {{ status: number, body: unknown }} Answer
 * @typedef {{ name: string, notes: Map<string, Note>, answers: Map<string, Answer> }} Account
 * @typedef {import("node:http").IncomingMessage} Request
 */

/** @type {(status: number, error: string) => Answer} */
const refusal = (status, error) => ({ status, body: error });

/** @type {(note: Note) => import("./src/database").ServerNote} */
const copyOf = ({ id, text, version, edit }) => ({ id, text, version, edit });

/**
 * Creates or updates a note. `id` is empty for a creation, and `base` is the version that the device last saw.
 * @type {(account: Account, id: string, base: number, change: { localId: string, edit: number, text: string }) => Answer}
 */
function write({ name, notes }, id, base, { localId, edit, text }) {
  // If the response to a creation is lost, a newer edit can replace the request. That one has another Idempotency-Key, but the same localId.
  const known = id ? notes.get(id) : [...notes.values()].find((note) => note.localId === localId);
  // An unknown id is accepted, because this server forgets its notes when it restarts.
  const note = known ?? {
    id: id || randomBytes(4).toString("hex"),
    localId,
    text,
    version: 1,
    edit,
    changedElsewhere: 0,
  };
  // For the same reason, `base` can be older than the device's own last write. Only another device's write is a conflict.
  const isConflict = base < note.changedElsewhere && text !== note.text;
  // A request that timed out can arrive after the edit that replaced it.
  if (isConflict || edit < note.edit) return { status: 412, body: copyOf(note) };

  if (text !== note.text) note.version += 1;
  notes.set(note.id, Object.assign(note, { text, edit }));
  console.log(`${name}: applied edit ${edit} to note ${note.id}`);
  return { status: known ? 200 : 201, body: copyOf(note) };
}

/**
 * Changes a note as another device would.
 * @type {(note: Note | undefined) => Answer}
 */
function changeElsewhere(note) {
  if (!note) return refusal(404, "There is no such note.");
  note.text += "\nAdded on another device.";
  note.version += 1;
  note.changedElsewhere = note.version;
  return { status: 200, body: copyOf(note) };
}

/** @type {(account: Account, request: Request) => Promise<Answer>} */
async function answer(account, request) {
  const [path, query] = request.url.split("?");
  const [, id, action] = path.split("/");
  if (request.method === "GET" && !id) return { status: 200, body: [...account.notes.values()].map(copyOf) };
  if (request.method === "POST" && action === "change-elsewhere") return changeElsewhere(account.notes.get(id));
  if (request.method !== (id ? "PUT" : "POST") || action) return refusal(404, "There is no such route.");

  const change = await json(request).catch(() => null);
  const base = Number(new URLSearchParams(query).get("base"));
  const key = request.headers["idempotency-key"];
  if (
    !key ||
    !Number.isInteger(base) ||
    typeof change?.localId !== "string" ||
    !Number.isInteger(change.edit) ||
    typeof change.text !== "string"
  ) {
    return refusal(400, "Expected an Idempotency-Key, a whole number as base, and JSON with localId, edit and text.");
  }
  if (change.text.length > MAX_LENGTH) return refusal(413, `A note has at most ${MAX_LENGTH} characters.`);

  const stored = account.answers.get(key);
  if (stored) {
    console.log(`${account.name}: ignored a repeat of edit ${change.edit}`);
    return stored;
  }
  const result = write(account, id, base, change);
  // A stored refusal would answer every retry. A real server stores the success in the transaction that changes the note.
  if (result.status < 300) account.answers.set(key, result);
  return result;
}

/**
 * The middleware for /api/notes.
 * @returns {import("vite").Connect.SimpleHandleFunction}
 */
export function notesApi() {
  /** @type {Map<string, Account>} */
  const accounts = new Map(
    ["Home", "Work"].map((name) => [`Bearer ${name}`, { name, notes: new Map(), answers: new Map() }]),
  );
  return async (request, response) => {
    const account = accounts.get(request.headers.authorization);
    const { status, body } = account ? await answer(account, request) : refusal(401, "Sign in first.");
    const [type, content] =
      typeof body === "string" ? ["text/plain", body] : ["application/json", JSON.stringify(body)];
    response.writeHead(status, { "Content-Type": type, "Cache-Control": "no-store" }).end(content);
  };
}
