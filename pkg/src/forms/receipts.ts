// A page that is left during an attempt never sees the answer, and most form servers would save the repeat as well.
// The service worker outlives the page, so it records which of the attempts that pass through it were saved.
import { KEY_HEADER } from "../http/key.js";
import { TIMEOUT, timeToUpload } from "../http/settings.js";
import { toStoredRequest } from "../http/to-stored-request.js";
import type { StoredRequest } from "../types/http.js";
import { within } from "../util/waiting.js";

const CACHE = "pocket-broker:receipts";
/** So many of the newest are kept. */
const KEPT = 100;

/** Of the receipt, and of the Web Lock that the worker holds until it is written. */
const nameOf = (key: string): string => `/pocket-broker-receipt?${encodeURIComponent(key)}`;

export function sendWithReceipt(
  request: Request,
  send: typeof fetch,
  isSaved: (request: StoredRequest, response: Response) => Promise<unknown>,
): Promise<Response> {
  const { headers, referrer, referrerPolicy } = request;
  const key = headers.get(KEY_HEADER);
  if (key === null) return send(request);
  const reading = toStoredRequest(request);
  const answer = send(request, { signal: null, referrer, referrerPolicy });
  const judged = Promise.all([reading, answer.then((response) => response.clone())])
    .then((exchange) => isSaved(...exchange))
    .catch(() => false);
  const record = async (): Promise<void> => {
    const { size } = new Blob([(await reading).body ?? ""]);
    if (!(await within(TIMEOUT + timeToUpload(size), judged))) return;
    const cache = await caches.open(CACHE);
    await cache.put(nameOf(key), new Response());
    for (const old of (await cache.keys()).slice(0, -KEPT)) await cache.delete(old);
  };
  // Without a receipt, the form is repeated as after any lost answer.
  navigator.locks.request(nameOf(key), { mode: "shared" }, record).catch(() => {});
  return answer;
}

/** Waits for an earlier attempt that the worker is still sending. */
export async function hasReceipt({ headers, signal }: Request): Promise<boolean> {
  const key = headers.get(KEY_HEADER);
  if (key === null) return false;
  const find = (): Promise<unknown> => caches.match(nameOf(key), { cacheName: CACHE });
  return Boolean(await globalThis.navigator?.locks?.request(nameOf(key), { signal }, find).catch(() => {}));
}
