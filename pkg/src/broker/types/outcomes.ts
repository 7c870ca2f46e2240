import type { PendingFilter } from "./pending.js";
import type { MessageId } from "./verbs.js";

/** Selects outcomes. With either field, the cost does not depend on other messages. */
export interface OutcomeFilter extends Pick<PendingFilter, "key"> {
  /** The outcome of the message with this id. */
  messageId?: MessageId;
}

/**
 * How an enqueued message has ended. A queue stores outcomes if it has `keepOutcomes`, and setting that option to 0 deletes them all.
 *
 * If a tab closes just as it stores an outcome, `broker.outcome` in another tab resolves up to 15 s late.
 * @typeParam R The handler's result.
 */
export type Outcome<R = unknown> = {
  /** The id that `enqueue` returned. */
  messageId: MessageId;
  /** The key that it was enqueued with, as text; null if it has none. */
  key: string | null;
  /** When it ended. */
  at: Date;
} & (
  | {
      /** It was handled or received. */
      state: "done";
      /** What the handler resolved with. undefined after `receive`, and for a value that can't be cloned or exceeds 1 MiB. */
      result: R;
    }
  | {
      /** It is on hold or in the error queue. This outcome stays until you retry, cancel or replace the message. */
      state: "failed";
      /** The text of the failure. */
      error: string;
    }
  | {
      /** It was cancelled or discarded. */
      state: "cancelled";
      /** An attempt may have taken effect. */
      mayBeApplied: boolean;
    }
  | {
      /** `replace` removed it, or it was dropped as a duplicate after its id had been returned. */
      state: "replaced";
      /** The message that took its place. */
      by: MessageId;
    }
);
