// Tells whether a timeline lacks messages that were once sent, and why.
import type { QueueInfo } from "../../index.js";
import { quoted } from "../format.js";
import type { Outline } from "./outline.js";

/** What one endpoint has kept. */
interface Kept {
  queue: string | null;
  lacksReceived: boolean;
  lacksSent: boolean;
}

/** A sentence, or undefined if the timeline is complete. A message shows if its sender or its receiver has kept it. */
export function lossesOf({ conversations, archived, failures }: Outline, queues: QueueInfo[]): string | undefined {
  const isOff = (name: string | null): boolean => !queues.find((queue) => queue.name === name)?.isRetentionEnabled;
  const byConversation = new Map<string, Kept[]>();
  const add = (id: string, record: Kept): void =>
    void byConversation.set(id, [...(byConversation.get(id) ?? []), record]);
  for (const { endpoint, queue, receivedAndGone, sentAndGone } of conversations.flatMap(({ sides }) => sides)) {
    const failed = failures.byEndpoint.get(endpoint.conversationHandle)?.length ?? 0;
    add(endpoint.conversationId, { queue, lacksReceived: receivedAndGone > failed, lacksSent: sentAndGone > 0 });
  }
  for (const { conversationId, queue } of archived.map(({ row }) => row))
    add(conversationId, { queue, lacksReceived: isOff(queue), lacksSent: isOff(queue) });

  const isIncomplete = ([one, other]: Kept[]): boolean =>
    one !== undefined &&
    ((one.lacksSent && (other?.lacksReceived ?? true)) || (one.lacksReceived && (other?.lacksSent ?? true)));
  const records = [...byConversation.values()].filter(isIncomplete).flat();
  if (records.length === 0) return undefined;
  const names = [...new Set(records.map(({ queue }) => queue))].filter((queue) => queue !== null).filter(isOff);
  return names.length > 0
    ? `Earlier messages are gone, because retention is off in ${names.map(quoted).join(" and ")}.`
    : "Earlier messages are gone, because retention was off at the time or one of its limits has removed them.";
}
