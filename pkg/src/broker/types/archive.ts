/**
 * Why the broker has dropped a message. `message-dropped` fires, and the archive has it for 30 days or, with `archive: true`, until it is purged.
 *
 * | Cause | Meaning |
 * |---|---|
 * | "ended" | The side that had the message ended before the message was handled, due or transmitted |
 * | "peer-ended" | The side that the message was for had already ended |
 * | "failed" | The conversation had failed with an Error |
 * | "lifetime" | The conversation's lifetime was over |
 * | "refused" | The receiver did not accept the message, as when its service lacks the contract |
 * | "service-dropped" | `dropService` ended the conversation |
 * | "unhandled-error" | No handler took the conversation's Error. The Error and the retained messages have this cause |
 * | "corrupt" | The stored message was unreadable. Its record is in the error queue, not in the archive |
 */
export type DropCause =
  "ended" | "peer-ended" | "failed" | "lifetime" | "refused" | "service-dropped" | "unhandled-error" | "corrupt";
