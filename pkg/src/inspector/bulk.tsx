// An action on many rows. It reads the rows first, so the question has their number and later arrivals are spared.
import type { VNode } from "preact";
import { useLayoutEffect, useMemo, useState } from "preact/hooks";
import type { Action } from "./confirm.js";
import { useInspection } from "./context.js";
import { counted, errorText, number } from "./format.js";

export interface Bulk<R> {
  verb: string;
  consequence: string;
  isDestructive?: boolean;
  /** Whether the action can change this row. Default: any. */
  applies?(row: R): boolean;
  /** Leaves out further rows, where that takes a read. */
  narrow?<T extends R>(rows: T[]): Promise<T[]>;
  /** The rows come without bodies. Resolves with a sentence that says what happened. */
  run(rows: R[]): Promise<string>;
}

interface BulkProps<R> {
  bulk: Bulk<R>;
  noun: string;
  /** "all", "selected" or "group". */
  scope: string;
  rows(): AsyncIterable<R> | Iterable<R>;
  isDisabled?: boolean;
}

export function BulkButton<R extends object>({ bulk, noun, scope, rows, isDisabled }: BulkProps<R>): VNode | null {
  const { confirm, say, isReadOnly } = useInspection();
  const [isCounting, setCounting] = useState(false);
  const shown = useMemo(() => new AbortController(), []);
  useLayoutEffect(() => () => shown.abort(), [shown]);
  const { verb, consequence, isDestructive = false, applies, narrow, run } = bulk;
  const label = `${verb} ${scope}`;

  async function question(): Promise<Action | undefined> {
    const found: R[] = [];
    for await (const row of rows()) {
      if (shown.signal.aborted) return undefined;
      if (applies?.(row) ?? true) found.push({ ...row, body: undefined });
    }
    const targets = (await narrow?.(found)) ?? found;
    if (targets.length === 0 || shown.signal.aborted) return undefined;
    const text = `${verb} ${counted(targets.length, noun)}?`;
    return { label, question: text, consequence, isDestructive, run: () => run(targets) };
  }

  async function ask(): Promise<void> {
    if (isDisabled || isCounting) return;
    setCounting(true);
    say("Counting…");
    try {
      const action = await question();
      say(
        action === undefined && !shown.signal.aborted ? `There is nothing to ${verb.toLowerCase()} among these.` : "",
      );
      if (action !== undefined) confirm(action);
    } catch (error) {
      say(errorText(error));
    }
    setCounting(false);
  }

  if (isReadOnly) return null;
  return (
    <button type="button" aria-haspopup="dialog" aria-disabled={isDisabled || isCounting} onClick={ask}>
      {label}
    </button>
  );
}

/** "2 messages", or "2 of 3 messages" and the reason for the rest. The verb is a past participle. */
export function outcomeOf(verb: string, done: number, wanted: number, whyNot: string): string {
  if (done === 0) return `Nothing was ${verb.toLowerCase()}. ${whyNot}`;
  if (done >= wanted) return `${verb} ${counted(done, "message")}.`;
  return `${verb} ${number(done)} of ${counted(wanted, "message")}. ${whyNot}`;
}
