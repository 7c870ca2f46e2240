// What the fetch entry, `<pocket-unsent>` and `offlineSite` use of `forms`, which only some sites download.
import type { StoredRequest } from "../../shared/types/request.js";
import type { PendingMessage } from "../../broker/index.js";
import type { OfflineFetch } from "../types/fetch.js";

/** What is left of a form that was sent. The storage promise covers it. */
export interface Receipt {
  /** The id of its message. */
  id: string;
  /** When it was sent, in epoch milliseconds. */
  at: number;
  /** Without its body and tokens. `referrer` is the form's page. */
  request: StoredRequest;
  /** Without passwords and tokens. */
  fields: [name: string, value: string | File][];
  /** The files that are no longer among `fields`. */
  droppedFiles: [name: string, fileName: string][];
  /** The server's words, as text. */
  said: string;
}

/** Those of one offline fetch and its user. */
export interface Receipts {
  /** Oldest first. */
  list(): Promise<Receipt[]>;
  dismiss(ids: string[]): Promise<void>;
  /** Calls `listener` after each change in any tab, until the signal aborts. */
  watch(listener: () => void, signal: AbortSignal): void;
}

/** What `offlineSite` knows about one form. */
export interface Submitted {
  /** Tells two tabs with the same URL apart. */
  client?: string;
  /** Its page may have an old token or the last user, so the direct attempt checks both, as a queued one does. */
  isStale?: boolean;
  /** Ends the option `wait` early. */
  endOfWait?: AbortSignal;
}

/** A call of an offline fetch that matches. */
export interface Write {
  readonly id: string;
  readonly request: Request;
  readonly init: RequestInit;
}

/** A call that may be the first or the second press of one form. */
export interface Press {
  /** If it is the second, gives the function that waits for the answer to the first. */
  repeats(request: StoredRequest): Promise<(() => Promise<Response>) | undefined>;
  /** Takes and returns what its caller gets. */
  answer(response: Response | Promise<Response>): Promise<Response>;
}

/** What `forms` does for one call. */
export interface FormCall extends Press {
  readonly endOfWait: AbortSignal | undefined;
  /** Whose form it is, unless this page's meta tag decides that. */
  readonly user: string | Promise<string> | undefined;
  /** Only for a stale form: its direct attempt with a current token. Rejects if it must not be sent now. */
  renew?(
    request: StoredRequest,
    init: RequestInit & { headers: Headers },
  ): Promise<{ input: string; init: RequestInit }>;
  /** The caller is about to get the server's answer. Leaves its body unread. */
  onAnswer(request: StoredRequest, response: Response): void;
}

export interface FormsHook {
  /** The page at which a form can be opened with GET. */
  visitedPage(request: StoredRequest): Promise<string | undefined>;
  readonly receipts: Receipts;
  readonly panel: OpenPanel;
  /** Takes the ids of failed requests, and gives the function that adds the server's words to their rows. */
  readQuotes(ids: string[]): Promise<(row: PendingMessage<StoredRequest>) => PendingMessage<StoredRequest>>;
  /** How much of a late answer has to be stored for its judgement. */
  bytesToRead(response: Response): number;
  /** `over` aborts when the call has ended. */
  begin(write: Write, over: AbortSignal): FormCall;
  /** Sends a request that an offline fetch does not store, because it is another sender's attempt. */
  pass(request: Request, send: typeof fetch): Promise<Response>;
  /** Whether this document, which is the answer to a navigation with that form, shows that it was saved. */
  showsSaved(request: StoredRequest): Promise<boolean>;
}

/** The BroadcastChannel that gets each form that a direct attempt has saved. */
export const SAVED_FORMS = "pocket-broker:saved-forms";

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
export type OpenPanel = (offline: OfflineFetch, onChange: () => void, signal: AbortSignal) => Complete;
