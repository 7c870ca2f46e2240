// How the broker ends a conversation for the application: that of a `request`, and one whose EndDialog or Error no function takes.
import { type Message, SystemMessage } from "../types/messages.js";
import type { EndOptions } from "../types/verbs.js";

/** The entries are separate bundles, so the mark is a registered symbol. */
const INTERNAL = Symbol.for("pocket-broker.internal-end");

type InternalEnd = { automatic: true } | { request: true };

/** Options for `endConversation`. src/verbs/automatic_end.rs has the rule. */
export const AUTOMATIC_END = { [INTERNAL]: { automatic: true } } as EndOptions;

/** Options for `endConversation` that mark the EndDialog for {@link endsRequest}. */
export const REQUEST_END = { [INTERNAL]: { request: true } } as EndOptions;

/** What the engine gets for one of these two. */
export const internalEnd = (options: unknown): InternalEnd | undefined =>
  Object.hasOwn(Object(options), INTERNAL) ? (options as { [INTERNAL]: InternalEnd })[INTERNAL] : undefined;

/** The mark is a header, so that it also reaches another broker. */
export const endsRequest = ({ messageTypeName, headers }: Message): boolean =>
  messageTypeName === SystemMessage.EndDialog && headers["EndsRequest"] === "true";
