// Code that takes an array of messages for one message would read undefined from it, and then finish the message.
import { expandInto } from "../body/messages.js";
import type { Message } from "../types/messages.js";
import { inTurns } from "../util/turns.js";
import type { Batch } from "../wasm/raw.js";

/**
 * Makes reading a message's field from the array throw. `onMistake` gets the error first, because the application may catch it.
 * The fields are not enumerable, so the array still compares and clones as a plain one.
 */
export function guarded<M extends Message>(messages: M[], advice: string, onMistake?: (error: Error) => void): M[] {
  for (const field of Object.keys(messages[0] ?? {})) {
    const get = (): never => {
      const error = new TypeError(`\`${field}\` was read from an array of messages. ${advice}`);
      onMistake?.(error);
      throw error;
    };
    Object.defineProperty(messages, field, { get, configurable: true });
  }
  return messages;
}

/** The result of `receive`. It is guarded while it is made, because `close` waits only for that. */
export function receivedMessages(batches: readonly Batch[]): Message[] | Promise<Message[]> {
  return inTurns(batches, (rows: Message[], batch: Batch): void => {
    expandInto(rows, batch);
    if (batch === batches[0]) guarded(rows, "`receive` gives an array: write `const [message] = await …`.");
  });
}
