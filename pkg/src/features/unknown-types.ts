// Keeps a handler from getting a message that only another release of the application knows.
// It would drop the message or fail it, and then end its conversation. Rust's workers have `src/client/own_contracts.rs`.
import type { Core } from "../client/core.js";
import type { Message } from "../types/messages.js";
import { report } from "../util/unheard.js";
import { RetryLater } from "./handlers.js";

/** Milliseconds until such a message is offered again. */
const WAIT = 60_000;

/** What counts as thrown by the handler, if the broker's own definitions leave out a message's type or contract. */
export function refusalOf(core: Core, messages: readonly Message[]): Error | undefined {
  const unknown = messages.find((message) => core.contracts.leavesOut(message));
  if (unknown === undefined) return undefined;
  const { messageTypeName: type, serviceContractName: contract } = unknown;
  const text = `This release does not define the message type "${type}" in the contract "${contract}".`;
  // An ordinary error splits the batch, so that the other messages go on.
  if (messages.length > 1) return new Error(text);
  const error = new RetryLater(WAIT, text);
  report(
    "A message waits for another release",
    error,
    "To handle it here, add its contract and type to the definitions.",
  );
  return error;
}
