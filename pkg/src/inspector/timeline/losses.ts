// Tells whether a timeline lacks messages that were once sent. The broker does not store why they are gone.
import type { QueueInfo } from "../../broker/index.js";
import { quoted } from "../format.js";
import type { Archived, Outline } from "./outline.js";

/** What one endpoint has kept. Undefined: its archived rows do not tell. */
interface Kept {
  queue: string | null;
  lacksReceived: boolean | undefined;
  lacksSent: boolean | undefined;
}

/** A sentence, or undefined if the timeline is complete. A message shows if its sender or its receiver has kept it. */
export function lossesOf({ conversations, archived, failures }: Outline, queues: QueueInfo[]): string | undefined {
  const isOff = (name: string | null): boolean =>
    queues.some((queue) => queue.name === name && !queue.isRetentionEnabled);
  // By conversation and handle.
  const byConversation = new Map<string, Map<string, Kept>>();
  const set = (id: string, handle: string, kept: Kept): void =>
    void byConversation.set(id, (byConversation.get(id) ?? new Map()).set(handle, kept));
  for (const { row, hasReceived, hasSent } of archived) {
    const { conversationId, conversationHandle, queue } = row;
    const lacks = (has: boolean | undefined): boolean | undefined => (has === undefined ? undefined : !has);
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

  const all = [...byConversation.values()].map((sides) => [...sides.values()]);
  const certain = all.filter((sides) => isIncomplete(sides, () => false));
  const possible = all.filter((sides) => isIncomplete(sides, ({ queue }) => isOff(queue)));
  if (possible.length === 0) return undefined;
  const loss =
    certain.length > 0
      ? "Earlier messages are gone, and the broker does not store why."
      : "Earlier messages may be gone.";
  const names = [...new Set(possible.flat().flatMap(({ queue }) => queue ?? []))].filter(isOff);
  return names.length > 0 ? `${loss} At present, retention is off in ${names.map(quoted).join(" and ")}.` : loss;
}

/** `inDoubt` says whether an endpoint counts as lacking messages if its rows do not tell. */
function isIncomplete([one, other]: Kept[], inDoubt: (kept: Kept) => boolean): boolean {
  const lacks = (kept: Kept | undefined, which: "lacksSent" | "lacksReceived"): boolean =>
    kept === undefined || (kept[which] ?? inDoubt(kept));
  return (
    (lacks(one, "lacksSent") && lacks(other, "lacksReceived")) ||
    (lacks(one, "lacksReceived") && lacks(other, "lacksSent"))
  );
}
