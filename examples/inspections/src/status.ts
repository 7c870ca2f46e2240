// Says in plain words where the records stand.
import type { Entry } from "./database";
import type { PendingMessage } from "./sync";

export interface Snapshot {
  entries: Entry[];
  /** By the record's key. Undefined until the engine has read the queue. */
  pending?: Map<string | null, PendingMessage>;
  isSignedIn: boolean;
  isOnline: boolean;
}

export interface Status {
  state: "Saved" | "Sent" | "Sending" | "Waiting" | "Refused";
  reason?: string;
  /** From 0 to 1. */
  progress?: number;
}

/** Django REST Framework answers `{ detail: "…" }` or `{ field: ["…"] }`. */
function refusalOf({ headers, mayBeApplied, lastError }: PendingMessage): string {
  // It has failed without an answer, as when the browser has lost the photo's file.
  if (!headers["HttpStatus"]) return lastError ?? "";
  try {
    return Object.values(JSON.parse(headers["HttpBody"])).flat().join(" ");
  } catch {
    // Django would have recognised a repeat, but this answer is from something else, such as a gateway.
    if (mayBeApplied) return "An earlier attempt may have been saved. Discard does not delete it from the server.";
    return `The answer had the status ${headers["HttpStatus"]}.`;
  }
}

export function statusOf(entry: Entry, { entries, pending, isSignedIn, isOnline }: Snapshot): Status {
  if (entry.serverId !== undefined) return { state: "Sent" };
  const message = pending?.get(entry.key);
  if (!message) return { state: "Saved", reason: "The server has not confirmed it." };
  if (message.state === "failed") return { state: "Refused", reason: refusalOf(message) };
  if (!isOnline) return { state: "Waiting", reason: "Will be sent when you are online." };
  if (!isSignedIn) return { state: "Waiting", reason: "Will be sent when you sign in." };
  if (message.running) {
    const upload = entry.photo && message.progress;
    return { state: "Sending", progress: upload?.total ? upload.loaded / upload.total : undefined };
  }
  if (message.blockedBy) {
    const parent = entries.find(({ key }) => key === entry.parent);
    const other = parent && parent.serverId === undefined ? `its ${parent.kind}` : `the previous ${entry.kind}`;
    return { state: "Waiting", reason: `Will be sent after ${other}.` };
  }
  if (message.lastError) return { state: "Waiting", reason: "The last attempt failed. Will try again." };
  return { state: "Waiting", reason: "Saved on this device." };
}

export function summaryOf({ entries, pending, isOnline }: Snapshot): string {
  const unsent = entries.filter(({ serverId }) => serverId === undefined);
  const refused = unsent.filter(({ key }) => pending?.get(key)?.state === "failed").length;
  const others = unsent.length - refused;
  const sentences = isOnline ? [] : ["You are offline."];
  if (others > 0) sentences.push(`${others} ${pending ? "waiting" : "saved"}.`);
  if (refused > 0) sentences.push(`${refused} refused.`);
  if (unsent.length === 0) sentences.push(entries.length === 0 ? "No inspections yet." : "Everything is sent.");
  return sentences.join(" ");
}
