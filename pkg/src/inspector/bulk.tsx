// An action on many rows. It reads the rows first, so the question has their number and later arrivals are spared.
import type { VNode } from "preact";
import type { Question } from "./confirm.js";
import { ActionButton } from "./controls.js";
import { counted, number } from "./format.js";

export interface Bulk<R> {
  verb: string;
  consequence: string;
  /** A sentence that says which rows `applies` and `narrow` leave out. */
  leftOut: string;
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
  /** It is known that the action can change none of the rows. */
  isIdle?: boolean;
}

export function BulkButton<R extends object>({ bulk, noun, scope, rows, isIdle }: BulkProps<R>): VNode {
  const { verb, consequence, leftOut, isDestructive = false, applies, narrow, run } = bulk;
  const nothing = `There is nothing to ${verb.toLowerCase()} among these. ${leftOut}`;

  async function prepare(signal: AbortSignal): Promise<Question | string> {
    const found: R[] = [];
    let total = 0;
    for await (const row of rows()) {
      signal.throwIfAborted();
      total += 1;
      if (applies?.(row) ?? true) found.push({ ...row, body: undefined });
    }
    const targets = (await narrow?.(found)) ?? found;
    if (targets.length === 0) return nothing;
    const part = targets.length < total ? `${number(targets.length)} of ` : "";
    return { question: `${verb} ${part}${counted(total, noun)}?`, run: () => run(targets) };
  }

  return (
    <ActionButton
      label={`${verb} ${scope}`}
      widestLabel={scope === "all" ? `${verb} selected` : undefined}
      whyNot={isIdle && nothing}
      consequence={`${consequence} ${leftOut}`}
      isDestructive={isDestructive}
      prepare={prepare}
    />
  );
}

/** "2 messages", or "2 of 3 messages" and the reason for the rest. The verb is a past participle. */
export function outcomeOf(verb: string, done: number, wanted: number, whyNot: string): string {
  if (done === 0) return `Nothing was ${verb.toLowerCase()}. ${whyNot}`;
  if (done >= wanted) return `${verb} ${counted(done, "message")}.`;
  return `${verb} ${number(done)} of ${counted(wanted, "message")}. ${whyNot}`;
}
