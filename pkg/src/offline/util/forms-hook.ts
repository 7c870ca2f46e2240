// How the fetch entry and `<pocket-unsent>` reach `forms`: by a symbol, because they are bundled apart.
import type { StoredRequest } from "../types/http.js";
import type { PendingMessage } from "../../broker/types/pending.js";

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

/** What `offlineSite` knows about one form. It is under the key `SUBMITTED` in the `init` of the call. */
export interface Submitted {
  /** Tells two tabs with the same URL apart. */
  client?: string;
  /** Its page may have an old token or the last user, so the direct attempt checks both, as a queued one does. */
  isStale?: boolean;
  /** Ends the option `wait` early. */
  endOfWait?: AbortSignal;
}

export const SUBMITTED: unique symbol = /* @__PURE__ */ Symbol.for("pocket-broker.submitted");

/** Gives the forms that were sent from the current page after the copy that it shows was made, oldest first. */
export type MissedForms = () => Promise<Receipt[]>;

/** The key under which `offlineSite` puts `MissedForms` on a page's offline fetch. */
export const MISSED_FORMS: unique symbol = /* @__PURE__ */ Symbol.for("pocket-broker.missed-forms");

export const receiptDatabase = (broker: string): string => `pocket-broker:receipts:${broker}`;

/** How the keys of its forms' notes in localStorage begin. The user's id follows. */
export const notesPrefix = (broker: string): string => `pocket-broker:notes:${JSON.stringify(broker)}:`;

export type CallInit = RequestInit & { [SUBMITTED]?: Submitted };

/** A call of an offline fetch that matches. */
export interface Write {
  readonly id: string;
  readonly request: Request;
  readonly init: CallInit;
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

/** The key of the `FormsAdapter` in what `forms` returns, and of the `FormsHook` on an offline fetch with those options. */
export const FORMS: unique symbol = /* @__PURE__ */ Symbol.for("pocket-broker.forms");

/** The BroadcastChannel that gets each form that a direct attempt has saved. */
export const SAVED_FORMS = "pocket-broker:saved-forms";

export const SIGNED_OUT = "it waits for its user to sign in";

/** `onResponse` can return only a verdict, so `forms` puts its whole `Decision` under this key on the response. */
export const DECISION: unique symbol = /* @__PURE__ */ Symbol.for("pocket-broker.decision");
