// What pages and the worker tell each other. After an update they may be of different versions, so only add to this.
import type { Receipt } from "../util/forms-hook.js";

/** The key of our part of a message, since the site may send messages of its own. */
export const SITE = "pocket-broker:site";

export interface Shown {
  kind: "shown";
  /** The scripts and styles that the page has loaded. */
  files: string[];
  images: string[];
  /** The document is known not to be the answer to a form. */
  isFromGet: boolean;
  /** Some of its user's forms are still to be sent. */
  hasWaiting: boolean;
  wasm: string | undefined;
}

export type News =
  | Shown
  | { kind: "here" }
  | { kind: "submits" }
  /** The user is leaving for a sign-out on another origin. */
  | { kind: "signsOut" }
  /** `forms` has loaded a page for a queued form. */
  | { kind: "visited" }
  | { kind: "sent"; receipts: Receipt[] }
  /** Asks for `missedForms` of `OfflineHooks`, on the message's port. */
  | { kind: "missed" };

export type FromPage = News & {
  user: string;
  url: string;
  /** When the document was requested, in epoch milliseconds. */
  openedAt: number;
  /** The names of its password fields. */
  passwords: string[];
};

/** The page answers with "here". `user` is that of a body which htmx has loaded into it. */
export interface FromWorker {
  user?: string;
}
