// The first half of a call: the request is read and stored, in call order within its key.
import { LARGE, toStoredRequest, withoutBody } from "../http/to-stored-request.js";
import type { StoredRequest } from "../types/http.js";
import { unlessAborted } from "../util/abort.js";
import { invalid, isBrokerError } from "../util/errors.js";
import { report } from "../util/unheard.js";
import { uuid } from "../util/uuid.js";
import { sleep, within } from "../util/waiting.js";
import { runCall, type StoredWrite } from "./call.js";
import { headersFor, initOf, limitOf, type Write } from "./direct.js";
import type { Host } from "./host.js";
import { isCallerWaiting, laneOf, type Lease, type RequestRecord } from "./record.js";
import { keyOf } from "./settings.js";
import { type Added, POLL } from "./store.js";

/** A lease outlasts its attempt by so many milliseconds, for the commits before and after it. */
const GRACE = 1_000;
/** Replaces a `wait` or `timeout` of Infinity where nothing else would end the lease of a dead or frozen tab. */
const LONGEST_LEASE = 150_000;
/** After so many milliseconds a call asks for a `sync` event, in case its tab is killed. A quicker one does not wake the worker. */
const SLOW_CALL = 1_000;

const finite = (ms: number): number => (ms === Infinity ? LONGEST_LEASE : ms);

/** Text is taken as it was given, because reading it back from the Request takes about as long as a commit. */
function read({ request, init }: Write): StoredRequest | Promise<StoredRequest> {
  const body = init?.body;
  return typeof body === "string" && body.length < LARGE ? { ...withoutBody(request), body } : toStoredRequest(request);
}

export class Intake {
  readonly #host: Host;
  /** By lane, settles when the last call has its place in the store. Reading a large body takes longer than reading a small one. */
  readonly #storing = new Map<string, Promise<unknown>>();

  constructor(host: Host) {
    this.#host = host;
  }

  /** Calls `respond` or rejects. */
  async write(request: Request, init: RequestInit | undefined, respond: (response: Response) => void): Promise<void> {
    const { settings, store, closed } = this.#host;
    request.signal.throwIfAborted();
    closed.throwIfAborted();
    if (request.headers.has("authorization") && !settings.hasHeaders) {
      throw invalid(
        "headers",
        "is missing. The request's Authorization header is never stored, so pass createOfflineFetch a function that returns the current one",
      );
    }
    const key = keyOf(settings, request);
    const write = { id: uuid(), request, init, settings };
    const over = new AbortController();
    const waited = sleep(settings.wait, over.signal);
    const slow = setTimeout(() => this.#host.requestSync(), SLOW_CALL);
    try {
      const locked = store.leases.hold(write.id, sleep(Infinity, over.signal));
      await this.#storeInOrder(write, key, locked).then(
        (added) => runCall(this.#host, { ...write, ...added, waited }, respond),
        (error: unknown) => this.#sendUnstored(write, key, error).then(respond),
      );
    } finally {
      clearTimeout(slow);
      over.abort(0);
      if (closed.aborted) store.disconnect();
    }
  }

  #storeInOrder(
    write: Write,
    key: string | null,
    locked: Promise<boolean>,
  ): Promise<Omit<StoredWrite, keyof Write | "waited">> {
    const { request, settings } = write;
    const lane = laneOf(key);
    const queuedAt = Date.now() + settings.wait;
    const earlier = this.#storing.get(lane);
    const ready = unlessAborted(Promise.all([read(write), locked, earlier]), request.signal);
    const storing = ready.then(async ([stored, hasLock]) => {
      delete stored.headers["authorization"];
      const limit = limitOf(settings, stored);
      let leasedAt = 0;
      const leaseBehind = (first?: RequestRecord): Lease | undefined => {
        if (first !== undefined && !isCallerWaiting(first)) return undefined;
        leasedAt = performance.now();
        return {
          since: Date.now(),
          ms: (first ? finite(settings.wait) : 0) + (hasLock ? limit : finite(limit)) + GRACE,
          hasLock,
          queuedAt,
        };
      };
      const add = (form: StoredRequest): Promise<Added> =>
        this.#host.store.add({ id: write.id, key, lane, request: form }, leaseBehind);
      const added = await add(stored).catch(async (error: unknown): Promise<Added> => {
        // Safari's private windows store bytes, but no Blob.
        if (!(stored.body instanceof Blob && isBrokerError(error, "StorageUnavailable"))) throw error;
        return add({ ...stored, body: await stored.body.arrayBuffer() });
      });
      return { ...added, stored, leasedAt };
    });
    // The store keeps the order from here on, except for a Blob, which may need a second try.
    const placed = ready.then(([{ body }]): unknown => body instanceof Blob && storing);
    const last: Promise<unknown> = Promise.allSettled([earlier, placed]).then(
      () => this.#storing.get(lane) === last && this.#storing.delete(lane),
    );
    this.#storing.set(lane, last);
    return storing;
  }

  /** Sends the request as plain `fetch` would, unless it is known to overtake a stored one. */
  async #sendUnstored(write: Write, key: string | null, error: unknown): Promise<Response> {
    const { name, store } = this.#host;
    const {
      request,
      settings: { fetch: send },
    } = write;
    request.signal.throwIfAborted();
    await this.#storing.get(laneOf(key));
    await store.added;
    const listing = store.list();
    // In a page that was frozen, the first timer may fire before the read has had any time.
    const records = await within(POLL, listing)
      .catch(() => within(POLL, listing))
      .catch(() => [...store.known, ...store.unlisted.values()]);
    if (isBrokerError(error, "VersionTooNew") || records.some(({ lane }) => lane === laneOf(key))) throw error;
    report(`A request of "${name}" could not be stored`, error, "It is sent once, as by plain fetch.");
    const { url, signal, referrer, referrerPolicy } = request;
    const [headers, stored] = await unlessAborted(
      Promise.all([headersFor(write), Promise.resolve(read(write)).catch(() => undefined)]),
      signal,
    );
    // The option `fetch` expects a URL. Only a body that can't be read has to go as the Request itself.
    return stored
      ? send(url, { ...initOf(write, stored), headers, signal })
      : send(request, { headers, referrer, referrerPolicy });
  }
}
