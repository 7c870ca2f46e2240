// Leads from a blocked message to the one that it waits for, which may have any key in any queue.
import type { VNode } from "preact";
import { useLayoutEffect, useMemo, useState } from "preact/hooks";
import type { PendingFilter } from "../broker/index.js";
import { useInspection } from "./context.js";
import { errorText } from "./format.js";

interface BlockerProps {
  /** The queue and the key of the blocked message. */
  queue: string;
  ownKey: string | null;
  blockedBy: string;
}

/** A search by id reads whole queues, so it runs only on request. */
export function BlockerButton({ queue, ownKey, blockedBy: messageId }: BlockerProps): VNode {
  const { broker, queues, go } = useInspection();
  const [note, setNote] = useState("");
  const shown = useMemo(() => new AbortController(), []);
  useLayoutEffect(() => () => shown.abort(), [shown]);

  async function show(): Promise<void> {
    setNote("Searching…");
    const searches: [queue: string, filter: PendingFilter][] = ownKey === null ? [] : [[queue, { key: ownKey }]];
    // A failed message is also pending in its own queue, where it can be retried.
    for (const name of new Set([queue, ...queues.map((each) => each.name)]))
      if (name !== "error" || name === queue) searches.push([name, {}]);
    for (const [name, filter] of searches) {
      const found = await broker.pending(name, { ...filter, messageId }).first();
      if (shown.signal.aborted) return;
      if (found)
        return go({ view: "Pending", queue: name, exactKey: found.key ?? "", search: messageId, selected: messageId });
    }
    setNote("That message is no longer pending.");
  }

  return (
    <>
      <button type="button" class="link" onClick={() => show().catch((error) => setNote(errorText(error)))}>
        Show what it waits for
      </button>
      <span class="note" aria-live="polite">
        {note}
      </span>
    </>
  );
}
