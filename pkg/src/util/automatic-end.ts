// How activation and `replay` end a conversation whose EndDialog or Error no function of the application takes.
import type { EndOptions } from "../types/verbs.js";

/** The entries are separate bundles, so the mark is a registered symbol. */
const AUTOMATIC = Symbol.for("pocket-broker.automatic-end");

/** Options for `endConversation`. src/verbs/automatic_end.rs has the rule. */
export const AUTOMATIC_END = { [AUTOMATIC]: true } as EndOptions;

export const isAutomaticEnd = (options: unknown): boolean => Object.hasOwn(Object(options), AUTOMATIC);
