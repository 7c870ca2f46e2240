import { bindMembers } from "../util/bind.js";
import { instant, text } from "../../shared/check.js";
import type { Rows } from "../types/messages.js";
import type { DelayedFilter, DelayedMessage, DelayedMessages } from "../types/delayed.js";
import type { Instant, MessageId } from "../types/verbs.js";
import type { VerbCalls } from "./verbs.js";
import type { ViewCalls } from "./views.js";

/** `broker.delayed`, and that of a transaction. */
export class DelayedCalls implements DelayedMessages {
  readonly #views: ViewCalls;
  readonly #verbs: VerbCalls;

  constructor(views: ViewCalls, verbs: VerbCalls) {
    this.#views = views;
    this.#verbs = verbs;
    bindMembers(this);
  }

  select(filter?: DelayedFilter): Rows<DelayedMessage> { return this.#views.delayed(filter); }
  count(): Promise<number> { return this.#views.countDelayed(); }
  next(): Promise<Date | null> { return this.#views.nextDelayed(); }

  cancel(id: MessageId): Promise<boolean> {
    return this.#verbs.change(() => {
      const message = text(id, "id");
      return (raw) => raw.cancel(message);
    });
  }

  reschedule(id: MessageId, to: Instant): Promise<boolean> {
    return this.#verbs.change(() => {
      const [message, time] = [text(id, "id"), instant(to, "to")];
      return (raw) => raw.reschedule(message, time);
    });
  }
}
