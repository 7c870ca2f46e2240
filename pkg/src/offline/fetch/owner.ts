// Whose a write is. It is stored without waiting for the answer, because the option `headers` may be slow or may hang.
import { ownerOf } from "../http/authorize.js";
import { credentialsIn, subjectOf, taggedUser } from "../../shared/request/credentials.js";
import type { StoredRequest } from "../../shared/types/request.js";
import { sleep } from "../../shared/waiting.js";
import type { Write } from "./call.js";
import type { Host } from "./host.js";
import { laneOf } from "./record.js";

/** A write waits at most so many milliseconds to learn whether another user's requests are ahead of it. */
const PATIENCE = 2_000;

/** Fills in `write.owner`. Resolves when that is complete, and never rejects. Gives undefined if there is nobody to ask. */
export function learnOwner({ store }: Host, write: Write): Promise<unknown> | undefined {
  const { request, settings, owner, form } = write;
  const { origin } = new URL(request.url);
  const { changes } = store.users;
  const see = (subject: string): void => {
    // A slow answer may be older than the last user.
    if (write.left.aborted || store.users.changes !== changes) return;
    // If this fails, the next write or attempt repeats it.
    store.users.presume(write.id, origin, subject).catch(() => {});
  };
  const fromToken = async (): Promise<void> => {
    const own = subjectOf(request.headers);
    if (own) return see(own);
    write.asked = settings.headers(request.url, request);
    const given = await write.asked;
    // Without a token, the attempt goes with the cookies of its own moment, so the application has to check the user then.
    if (credentialsIn(given).length === 0) write.asked = undefined;
    const subject = subjectOf(given);
    if (!subject) return;
    owner.subject = subject;
    see(subject);
  };
  const fromPage = async (): Promise<void> => {
    const id = await user;
    if (id) owner.user = id;
  };
  const user = form?.user ?? taggedUser();
  if (!user && !settings.hasHeaders) return undefined;
  return Promise.allSettled([settings.hasHeaders && fromToken(), fromPage()]);
}

/** Resolves when `keyFor` has what it needs. */
export async function whenKeyIsKnown(host: Host, learning: Promise<unknown>, over: AbortSignal): Promise<void> {
  const known = host.firstRead.then(
    () => host.store.cache.lastSeen.some(({ request }) => ownerOf(request)) && learning,
  );
  await Promise.race([known, sleep(PATIENCE, over)]);
}

/** Behind another user's requests, a write would wait until that user returns. So it gets a key of its own, as do its user's next writes. */
export function keyFor({ store }: Host, key: string | null, request: StoredRequest): string | null {
  const owner = ownerOf(request) ?? store.users.seen.get(new URL(request.url).origin);
  if (owner === undefined) return key;
  const own = `${key ?? ""}@${owner}`;
  const [shared, ownLane] = [laneOf(key), laneOf(own)];
  const isApart = store.cache.lastSeen.some(
    ({ lane, request: other }) => lane === ownLane || (lane === shared && owner !== (ownerOf(other) ?? owner)),
  );
  return isApart ? own : key;
}
