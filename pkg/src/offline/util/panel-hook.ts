// The part of `<pocket-unsent>` that only sites with `forms` download.
import type { OfflineFetch } from "../types/fetch.js";
import type { StoredRequest } from "../types/http.js";
import type { PendingMessage } from "../../broker/types/pending.js";
import type { FORMS, FormsHook, MISSED_FORMS, MissedForms, Receipt } from "./forms-hook.js";

/** The hook of `forms`, with the part that only the panel uses. */
export interface PanelHook extends FormsHook {
  readonly panel: OpenPanel;
}

export type HookedFetch = OfflineFetch & { [FORMS]?: PanelHook; [MISSED_FORMS]?: MissedForms };

/** What a page knew about a form, and its request does not say. It has no value of a field. */
export interface Note {
  /** When it was submitted, in epoch milliseconds. */
  at: number;
  /** The page's heading and the pressed button. */
  action: string;
  /** The name of the field for its label. */
  typed: string | undefined;
  /** The names of the hidden fields that were sent as the server had written them. */
  served: string[];
}

/** An unsent request or a receipt. */
export interface Entry {
  /** Unlike the message id, it tells a receipt from the request that left it. */
  key: string;
  row: PendingMessage<StoredRequest>;
  fields: [name: string, value: string | File, range?: [number, number]][];
  receipt?: Receipt;
  note?: Note | undefined;
}

/** Adds notes and receipts to the unsent requests. `fromHere` has those that this page may lack, oldest first. */
export type Complete = (unsent: Entry[]) => Promise<{ entries: Entry[]; fromHere: Entry[] }>;

/** Calls `onChange` when the result of `Complete` has changed, until the signal aborts. */
export type OpenPanel = (offline: HookedFetch, onChange: () => void, signal: AbortSignal) => Complete;
