// The messages that a handler has given to `tx.fail` in one attempt. The engine decides what that means for the others.
import type { Message } from "../types/messages.js";
import { describe } from "../../shared/check.js";
import { fromRaw, invalid, reading } from "../../shared/errors.js";
import type { RawTransaction } from "../wasm/raw.js";

export class Verdicts {
  /** By message id. */
  readonly errors: Map<string, unknown> = new Map();
  /** The ids of the failed messages, and of those that wait behind them. */
  readonly unfinished: Set<string> = new Set();
  /** Those of them that a handler object was not called with. */
  readonly skipped: string[] = [];
  readonly #ids: readonly string[];

  constructor(ids: readonly string[]) {
    this.#ids = ids;
  }

  fail(raw: RawTransaction, message: unknown, error: unknown): void {
    if (reading(() => Array.isArray(message))) throw invalid("message", "must be one message or its id, not an array");
    const id = typeof message === "string" ? message : reading(() => (message as Partial<Message> | null)?.messageId);
    if (typeof id !== "string") throw invalid("message", `must be a message or its id, not ${describe(message)}`);
    const [index, heldUp] = [this.#ids.indexOf(id), heldUpBy(raw, id)];
    this.errors.set(id, error ?? new Error("The handler called `tx.fail` without an error."));
    if (this.unfinished.has(id)) return;
    for (const other of this.#ids.slice(index, index + 1 + heldUp)) this.unfinished.add(other);
  }
}

function heldUpBy(raw: RawTransaction, messageId: string): number {
  try {
    return raw.heldUpBy(messageId);
  } catch (error) {
    throw fromRaw(error);
  }
}
