// Decides whether a stored request may go with the credentials that the option `headers` has given.
import type { StoredRequest } from "../../shared/types/request.js";
import type { Presume } from "../../broker/add-on.js";
import { notYet, SIGNED_OUT } from "../util/failures.js";
import { report } from "../../shared/unheard.js";
import { credentialsIn, subjectOf, taggedUser } from "../../shared/request/credentials.js";
import { KEY_HEADER } from "./key.js";
import type { ReplaySettings } from "./settings.js";
import { isCrossOrigin } from "./target.js";

/** Milliseconds between the checks of a request that waits for its user. With a wait of its own, it slows no other user's requests. */
const RECHECK = 5_000;
const OF_EARLIER_USER =
  "it does not name its user, and another one has signed in since. To send it as this user, retry it by its `messageId`";
/** The option may have a secret under a name that `credentialsIn` does not know. */
const MAY_BE_SECRET = /token|key|session|[cx]srf/;

/** Whose request it is, if that is known or presumed. */
export const ownerOf = ({ subject, user, presumedSubject }: StoredRequest): string | undefined =>
  subject ?? user ?? presumedSubject;

/** Stores the current user, and throws if the request has no user of its own and is presumed to belong to another. */
export async function checkPresumed(
  given: Headers,
  { url, subject, user }: StoredRequest,
  messageId: string,
  presume: Presume | undefined,
): Promise<void> {
  const current = subjectOf(given);
  if (current === undefined || presume === undefined) return;
  const presuming = presume(messageId, new URL(url).origin, current);
  if (subject !== undefined || (user !== undefined && user === taggedUser())) await presuming.catch(() => {});
  else if ((await presuming) !== current) throw notYet("signIn", OF_EARLIER_USER, RECHECK);
}

/** Deletes the secrets from `given` unless the application has named the URL's origin. If it has deleted any, it returns what to do about that. */
export function withhold(given: Headers, url: string, { origins }: ReplaySettings): string | undefined {
  const { origin } = new URL(url);
  // A test under Node.js has no page, and so no origin of its own.
  if (!globalThis.location || !isCrossOrigin(url) || origins.includes(origin)) return undefined;
  const others = [...given.keys()].filter((name) => name !== KEY_HEADER && MAY_BE_SECRET.test(name));
  const secrets = [...credentialsIn(given), ...others];
  for (const name of secrets) given.delete(name);
  return (
    secrets[0] && `\`headers\` gives no token to ${origin}. If it needs one, add "${origin}" to the option \`origins\`.`
  );
}

function checkOwner(given: Headers, { subject, user, headers }: StoredRequest, settings: ReplaySettings): void {
  // A JWT that is no credential, such as a CSRF token, is stored.
  const current = subjectOf(given) ?? subjectOf(new Headers(headers));
  // A token that is no JWT does not tell its user.
  const isOther = current === undefined ? credentialsIn(given).length === 0 : current !== subject;
  const lacksToken = subject !== undefined && settings.hasHeaders && isOther;
  const isOthersPage = user !== undefined && !settings.asksServerForUser && user !== (taggedUser() ?? user);
  if (lacksToken || isOthersPage) throw notYet("signIn", SIGNED_OUT, RECHECK);
}

/**
 * Changes `given`, and throws if the request has to wait. Returns what to say if the server then asks for a credential.
 * `own`: the names of the credentials that the attempt has from its caller.
 */
export function authorize(
  given: Headers,
  stored: StoredRequest,
  settings: ReplaySettings,
  own: string[] = [],
): string | undefined {
  const { url, omitted = [] } = stored;
  if (own.length === 0) checkOwner(given, stored, settings);
  const missing = omitted.filter((name) => !given.has(name)).join(", ");
  const withheld = withhold(given, url, settings);
  const hint = missing && `The request's header ${missing} is never stored. Return it from the option \`headers\`.`;
  if (hint) report("A queued request lacks a credential", url, hint);
  for (const name of own) given.delete(name);
  if (own.length > 0) return undefined;
  if (withheld && omitted.length > 0) throw notYet("thrown", withheld.slice(0, -1));
  return withheld || hint || undefined;
}
