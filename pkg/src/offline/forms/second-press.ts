// A user who gets no answer presses Save again. That press shares the answer of the first, and is not stored.
import { KEY_HEADER } from "../http/key.js";
import { isQueued } from "../http/queued.js";
import { LARGE } from "../../shared/request/to-stored-request.js";
import type { StoredRequest } from "../../shared/types/request.js";
import type { Press } from "../util/forms-hook.js";
import { fieldsOf, isForm, isToken } from "./fields.js";

interface Unanswered {
  stored?: StoredRequest;
  /** The next press may need a copy of the answer. */
  isFollowed?: boolean;
  readonly copy: Promise<Response | undefined>;
}

/** htmx holds back a press during a slow request, and sends it within so many milliseconds of the answer. */
const HELD = 1_000;

/** By queue, page and action. Only the last one counts, because a user may go back to an earlier value. */
const unanswered = new Map<string, Unanswered>();

/** `scope` names the queue and the tab. `over` aborts when the call has ended. `requeue` suits a "queued" to this caller. */
export function beginPress(
  scope: string,
  { method, url, referrer, headers }: Request,
  over: AbortSignal,
  requeue: (queued: Response) => Promise<Response>,
): Press {
  const name = JSON.stringify([scope, method, url, referrer, globalThis.document?.URL, headers.get(KEY_HEADER)]);
  const first = unanswered.get(name);
  let settle: (copy?: Response) => void;
  let isAnswered = false;
  const own: Unanswered = {
    copy: new Promise((resolve): void => {
      settle = resolve;
    }),
  };
  const began = performance.now();
  const forget = (): unknown => unanswered.get(name) === own && unanswered.delete(name);
  const end = (response?: Response): void => {
    const mayBeHeld = headers.has("hx-request") && isQueued(response) && performance.now() - began > HELD;
    if (mayBeHeld) setTimeout(forget, HELD);
    else forget();
    settle(own.isFollowed || mayBeHeld ? response?.clone() : undefined);
  };
  if (first) first.isFollowed = true;
  unanswered.set(name, own);
  over.addEventListener("abort", () => isAnswered || end());

  const shared = async (): Promise<Response> => {
    const copy = await first?.copy;
    if (!copy) throw new TypeError("The same form was submitted just before, and has failed.");
    return isQueued(copy) ? requeue(copy) : copy;
  };
  return {
    async repeats(stored): Promise<typeof shared | undefined> {
      own.stored = stored;
      if (first?.stored && isForm(stored) && (await hasSameValues(first.stored, stored))) return shared;
      first?.copy.then((copy) => copy?.body?.cancel()).catch(() => {});
      return undefined;
    },
    answer(response): Promise<Response> {
      isAnswered = true;
      const answer = Promise.resolve(response);
      answer.then(end, () => end());
      return answer;
    },
  };
}

/** The bytes of two multipart bodies differ in their boundaries. */
async function hasSameValues(...requests: StoredRequest[]): Promise<boolean> {
  const [one = [], other = []] = await Promise.all(requests.map((request) => fieldsOf(request)));
  for (const [index, [name, value]] of one.entries()) {
    const [otherName, otherValue] = other[index] ?? [];
    const isSame = value === otherValue || isToken(name) || (await isSameFile(value, otherValue));
    if (name !== otherName || !isSame) return false;
  }
  return one.length === other.length;
}

async function isSameFile(one: unknown, other: unknown): Promise<boolean> {
  if (!(one instanceof File && other instanceof File) || one.name !== other.name || one.size !== other.size)
    return false;
  for (let at = 0; at < one.size; at += LARGE) {
    const read = async (file: File): Promise<Uint8Array> =>
      new Uint8Array(await file.slice(at, at + LARGE).arrayBuffer());
    const bytes = await read(one);
    if ((await read(other)).some((byte, index) => byte !== bytes[index])) return false;
  }
  return true;
}
