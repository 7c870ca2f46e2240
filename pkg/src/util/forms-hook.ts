// How the fetch entry and `<pocket-unsent>` reach `forms`: by a symbol, because they are bundled apart.
import type { StoredRequest } from "../types/http.js";

export interface FormsHook {
  /** Whether a write to this URL must never be stored. */
  excludes(url: string): boolean;
  /** Sends a request that an offline fetch does not store, because it is another sender's attempt. */
  pass(request: Request, send: typeof fetch): Promise<Response>;
  /** A caller is about to get this answer. Leaves its body unread. */
  onAnswer(request: StoredRequest, response: Response): void;
  /** Whether this document, which is the answer to a navigation with that form, shows that it was saved. */
  showsSaved(request: StoredRequest): Promise<boolean>;
}

/** The key of the `FormsHook` in what `forms` returns, and on an offline fetch with those options. */
export const FORMS: unique symbol = /* @__PURE__ */ Symbol.for("pocket-broker.forms");

/** The BroadcastChannel that gets each form that a direct attempt has saved. */
export const SAVED_FORMS = "pocket-broker:saved-forms";

export const SIGNED_OUT = "it waits for its user to sign in";

/** `onResponse` can return only a verdict, so `forms` puts its whole `Decision` under this key on the response. */
export const DECISION: unique symbol = /* @__PURE__ */ Symbol.for("pocket-broker.decision");
