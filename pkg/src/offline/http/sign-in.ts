// The error with which an application makes a request wait for its user.
import { SIGNED_OUT, withReason } from "../util/failures.js";

/**
 * Throw it from the option `headers` while the user is signed out, or another user is signed in. The request waits with the reason `"signIn"`,
 * which `<pocket-unsent>` shows as "Waiting for you to sign in". A handler can throw it like `RetryLater`.
 */
export class SignInRequired extends Error {
  /** @param message The request's `lastError`. Default: a sentence that says that it waits for its user. */
  constructor(message: string = `Not sent yet: ${SIGNED_OUT}.`, options?: ErrorOptions) {
    super(message, options);
    this.name = "SignInRequired";
    withReason("signIn", this);
  }
}
// The engine knows a RetryLater by the names of its prototypes. Extending that class would bring the main entry into the fetch entry.
SignInRequired.prototype.name = "RetryLater";
