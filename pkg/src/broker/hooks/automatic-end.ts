// How the broker ends a conversation for the application: that of a `request`, and one whose EndDialog or Error no function takes.
import { type Message, SystemMessage } from "../types/messages.js";
import type { EndOptions } from "../types/verbs.js";
import { HOOKS } from "../../shared/symbols.js";
import { type Hooks, hooksOf, withHooks } from "./hooks.js";

/** Options for `endConversation`. src/verbs/automatic_end.rs has the rule. */
export const AUTOMATIC_END: EndOptions = /* @__PURE__ */ withHooks({}, { end: { automatic: true } });

/** Options for `endConversation` that mark the EndDialog for {@link endsRequest}. */
export const REQUEST_END: EndOptions = /* @__PURE__ */ withHooks({}, { end: { request: true } });

/** What the engine gets for one of these two. */
export const internalEnd = (options: unknown): Hooks["end"] =>
  Object.hasOwn(Object(options), HOOKS) ? hooksOf(options).end : undefined;

/** The mark is a header, so that it also reaches another broker. */
export const endsRequest = ({ messageTypeName, headers }: Message): boolean =>
  messageTypeName === SystemMessage.EndDialog && headers["EndsRequest"] === "true";
