// Why the broker has dropped a message, in words.
import type { ArchiveRow } from "../broker/add-on.js";
import type { DropCause } from "../broker/index.js";

/** None is a part of another, so a search for one finds only its messages. */
const CAUSES: Record<DropCause, string> = {
  ended: "Its side ended before it was handled or delivered",
  "peer-ended": "The receiver had already ended its side",
  failed: "The conversation had failed with an Error",
  lifetime: "The conversation’s lifetime was over",
  refused: "The receiver did not accept it",
  "service-dropped": "The service was dropped",
  "unhandled-error": "No handler took the conversation’s Error",
  corrupt: "The stored message was unreadable",
};

export interface Dropped {
  /** Absent if the message is in the archive only because of `archive: true`. */
  whyDropped?: string;
}

export const whyDropped = ({ cause }: ArchiveRow): Dropped => (cause === null ? {} : { whyDropped: CAUSES[cause] });
