// Tells whether a timeline lacks messages that were once sent, and why.
import type { QueueInfo } from "../../broker/index.js";
import { quoted } from "../format.js";
import type { Archived, Outline } from "./outline.js";

/** What one endpoint has kept. */
interface Kept {
  queue: string | null;
  lacksReceived: boolean;
  lacksSent: boolean;
}

/** A sentence, or undefined if the timeline is complete. A message shows if its sender or its receiver has kept it. */
export function lossesOf({ conversations, archived, failures }: Outline, queues: QueueInfo[]): string | undefined {
  const isOff = (name: string | null): boolean => !queues.find((queue) => queue.name === name)?.isRetentionEnabled;
  // By conversation and handle.
  const byConversation = new Map<string, Map<string, Kept>>();
  const set = (id: string, handle: string, kept: Kept): void =>
    void byConversation.set(id, (byConversation.get(id) ?? new Map()).set(handle, kept));
  for (const { row, hasReceived, hasSent } of archived) {
    const { conversationId, conversationHandle, queue } = row;
    const lacks = (has: boolean | undefined): boolean => (has === undefined ? isOff(queue) : !has);
    set(conversationId, conversationHandle, { queue, lacksReceived: lacks(hasReceived), lacksSent: lacks(hasSent) });
  }
  const inArchive = new Map<string, Archived>(archived.map((each) => [each.row.conversationHandle, each]));
  for (const { endpoint, queue, receivedAndGone, sentAndGone } of conversations.flatMap(({ sides }) => sides)) {
    const { conversationId, conversationHandle: handle } = endpoint;
    const failed = failures.byEndpoint.get(handle)?.length ?? 0;
    const lacksReceived = receivedAndGone > failed && !inArchive.get(handle)?.hasReceived;
    const lacksSent = sentAndGone > 0 && !inArchive.get(handle)?.hasSent;
    set(conversationId, handle, { queue, lacksReceived, lacksSent });
  }

  const isIncomplete = ([one, other]: Kept[]): boolean =>
    one !== undefined &&
    ((one.lacksSent && (other?.lacksReceived ?? true)) || (one.lacksReceived && (other?.lacksSent ?? true)));
  const records = [...byConversation.values()]
    .map((sides) => [...sides.values()])
    .filter(isIncomplete)
    .flat();
  if (records.length === 0) return undefined;
  const names = [...new Set(records.map(({ queue }) => queue))].filter((queue) => queue !== null).filter(isOff);
  return names.length > 0
    ? `Earlier messages are gone, because retention is off in ${names.map(quoted).join(" and ")}.`
    : "Earlier messages are gone, because retention was off at the time or one of its limits has removed them.";
}
