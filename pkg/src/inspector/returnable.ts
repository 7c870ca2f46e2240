// Tells whether a retry can bring a message back to where it has failed. A message in the error queue outlives its dialog.
import { useLayoutEffect, useState } from "preact/hooks";
import type { BrokerHooks } from "../broker/add-on.js";
import { useInspection } from "./context.js";
import { conversationsOf, isOver } from "./conversations.js";
import { errorText } from "./format.js";

interface Returning {
  /** Of its dialog, or of its lane in the error queue. Null if it was enqueued. */
  conversationHandle: string | null;
}

/** The rows, without those whose side of a dialog has ended. */
export async function returnable<R extends Returning>(hook: BrokerHooks, rows: R[]): Promise<R[]> {
  const handles = [...new Set(rows.flatMap((row) => row.conversationHandle ?? []))];
  const own = await conversationsOf(hook, handles);
  const sources = handles.map((handle, index) => own[index]?.failedAt ?? handle);
  const found = await conversationsOf(hook, sources);
  const isOpen = (index: number): boolean | undefined =>
    found[index]?.sides.some(({ endpoint }) => endpoint.conversationHandle === sources[index] && !isOver(endpoint));
  const open = new Set(handles.filter((_, index) => isOpen(index)));
  return rows.filter(({ conversationHandle }) => conversationHandle === null || open.has(conversationHandle));
}

/** Why a retry can't bring the row back. Undefined also until that is known, so that a quick click is not lost. */
export function useWhyNoReturn(row: Returning): string | undefined {
  const { monitor, readAt, say } = useInspection();
  const [canReturn, setCanReturn] = useState(true);
  useLayoutEffect(() => {
    returnable(monitor.hook, [row]).then(
      (rows) => setCanReturn(rows.length > 0),
      (error) => say(errorText(error)),
    );
  }, [row.conversationHandle, readAt]);
  return canReturn ? undefined : "Its side of the conversation has ended.";
}
