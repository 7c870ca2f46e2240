// What in a request is a secret, and what tells its user. The entry `pocket-broker/outbox` has this too, so it must not import the main entry.
import { safely } from "../errors.js";

/** How the name of such a header ends. That of a CSRF token, an idempotency key or a lock does not match. */
const CREDENTIAL =
  /(auth(orization|entication)?|jwt|secret|password|(^x?|auth|access|api|session|security|refresh|private|subscription|user|\bid)-?(key|token))$/;

/** The names of the headers that are credentials. supabase-js, which sends `x-client-info`, has its public key in `apikey`. */
export const credentialsIn = (headers: Headers): string[] =>
  [...headers.keys()].filter((name) => CREDENTIAL.test(name) && !(name === "apikey" && headers.has("x-client-info")));

/** The user whom a JWT among the headers names. It stays the same when the token is renewed. */
export function subjectOf(headers: Headers): string | undefined {
  for (const [, value] of headers) {
    const payload = value.split(".")[1] as string;
    const claims = safely(() => JSON.parse(atob(payload.replace(/-/g, "+").replace(/_/g, "/"))));
    const subject = claims?.sub ?? claims?.user_id ?? claims?.userId ?? claims?.id;
    if (subject) return `${subject}`;
  }
  return undefined;
}

export const USER_TAG = "pocket-broker-user";

/** The user whom this page's meta tag names: "" for nobody, and undefined without the tag. */
export const taggedUser = (): string | undefined =>
  globalThis.document?.querySelector?.<HTMLMetaElement>(`meta[name=${USER_TAG}]`)?.content;
