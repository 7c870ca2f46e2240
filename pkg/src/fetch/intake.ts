// The first half of a call: the request is read and stored, in call order within its key.
import { KEY_HEADER } from "../http/key.js";
import { isAnnounced, isServiceWorker, mayBeAnnounced } from "../http/own-attempts.js";
import { timeLimit } from "../http/settings.js";
import type { StoredRequest } from "../types/http.js";
import { unlessAborted } from "../util/abort.js";
import { invalid, isBrokerError } from "../util/errors.js";
import { resultOf } from "../util/indexed-db.js";
import { report } from "../util/unheard.js";
import { uuid } from "../util/uuid.js";
import { sleep, within } from "../util/waiting.js";
import { attempt, responseOf, sendOnce, UNSENT } from "./attempt.js";
import { POLL } from "./cache.js";
import { answerQueued, type Respond, runCall, type Stored, type Write } from "./call.js";
import { type Capture, capture, hasStream } from "./capture.js";
import { recordWith } from "./database.js";
import type { Host } from "./host.js";
import { leaseLength } from "./leases.js";
import { laneOf, type Lease, sizeOf } from "./record.js";
import { keyOf } from "./settings.js";
import type { Added } from "./store.js";

/** After so many milliseconds a call asks for a `sync` event, in case its tab is killed. A quicker one does not wake the worker. */
const SLOW_CALL = 1_000;
/** Later calls wait at most so many milliseconds for a body that is a stream. */
const SLOW_STREAM = 500;

/** A call's place among those of its key that are not stored yet. */
interface Place {
  readonly earlier: Promise<unknown> | undefined;
  /** Lets the later calls go on. */
  release(): void;
}

/** Calls `listener` if the page is left before `over` aborts, or has been left already. */
function onLeave({ left }: Write, over: AbortSignal, listener: () => void): void {
  if (left.aborted) listener();
  else left.addEventListener("abort", listener, { signal: over });
}

export class Intake {
  readonly #host: Host;
  /** By key, resolves when the last call has its place in the store. Reading a large body takes longer than reading a small one. */
  readonly #storing = new Map<string | null, Promise<unknown>>();
  /** By id and in call order, the calls that have not settled. */
  readonly #unsettled = new Map<string, Write>();

  constructor(host: Host) {
    this.#host = host;
  }

  /** Calls `resolve` or rejects. */
  async write(request: Request, call: Parameters<typeof fetch>, resolve: Respond): Promise<void> {
    const { settings, store, closed, left } = this.#host;
    request.signal.throwIfAborted();
    const id = uuid();
    const key = keyOf(settings, request);
    const over = new AbortController();
    const { signal } = settings.keepAborted ? new AbortController() : request;
    const write: Write = {
      id,
      key,
      request,
      signal,
      init: { ...call[1] },
      settings,
      left,
      abort: new AbortController(),
    };
    const respond: Respond = (response): void => {
      this.#unsettled.delete(id);
      resolve(write.form?.answer(response) ?? response);
    };
    const captured = capture(request, call[0], call[1]);
    const place = this.#takePlace(key);
    const slow = setTimeout(() => this.#host.requestSync(), SLOW_CALL);
    store.leases.own.add(id);
    try {
      const isGlobal = globalThis.fetch !== settings.globalFetch;
      if (mayBeAnnounced(isGlobal) && (await this.#mustPass(request, isGlobal).catch(() => false))) {
        const { globalFetch } = settings;
        place.release();
        return respond(await (settings.forms?.pass(request, globalFetch) ?? globalFetch(request)));
      }
      this.#admit(write);
      write.form = settings.forms?.begin(write, over.signal);
      const storing = this.#store(write, captured, place, over.signal).finally(place.release);
      onLeave(write, over.signal, () => this.#leave(write, captured, over.signal));
      await storing.then(
        (stored) => (typeof stored === "function" ? respond(stored()) : runCall(this.#host, write, stored, respond)),
        async (error: unknown) =>
          respond(write.storedIn ? answerQueued(write) : await this.#sendUnstored(write, captured, error)),
      );
    } finally {
      place.release();
      clearTimeout(slow);
      this.#unsettled.delete(id);
      store.leases.own.delete(id);
      // `flush` waits for the calls of its page.
      store.cache.wake();
      over.abort(0);
      if (closed.aborted) store.disconnect();
    }
  }

  #takePlace(key: string | null): Place {
    const place = { earlier: this.#storing.get(key), release(): void {} };
    const released = new Promise<void>((resolve): void => {
      place.release = resolve;
    });
    const last: Promise<unknown> = Promise.all([place.earlier, released]).then(
      () => this.#storing.get(key) === last && this.#storing.delete(key),
    );
    this.#storing.set(key, last);
    return place;
  }

  /** Whether the request is one of the package's own attempts, or has reached a service worker after its user's `close`. */
  async #mustPass(request: Request, isGlobal: boolean): Promise<unknown> {
    if (await isAnnounced(request, isGlobal)) return true;
    if (!isServiceWorker()) return false;
    // A page that has been left announces nothing, but the default key is the id of its record.
    const id = request.headers.get(KEY_HEADER) ?? "";
    return this.#host.store.database.transact(
      "readonly",
      async (stores) => (await recordWith(stores, id)) ?? resultOf(stores.state.get("closed")),
    );
  }

  #admit(write: Write): void {
    this.#host.closed.throwIfAborted();
    if (write.request.headers.has("authorization") && !write.settings.hasHeaders) {
      throw invalid(
        "headers",
        "is missing. The request's Authorization header is never stored, so pass createOfflineFetch a function that returns the current one",
      );
    }
    this.#unsettled.set(write.id, write);
  }

  /** The second press of a form is not stored, and gets the function that waits for the answer to the first. */
  async #store(
    write: Write,
    { now, read }: Capture,
    place: Place,
    over: AbortSignal,
  ): Promise<Stored | (() => Promise<Response>)> {
    const { id, key, request, settings, left } = write;
    const { store } = this.#host;
    const isBehind = store.cache.hasBacklog(laneOf(key));
    const locked = !isBehind && !left.aborted && store.leases.hold(id, left, over);
    const beginWait = (): [number, Promise<void>] => [
      Date.now() + settings.wait,
      unlessAborted(
        sleep(settings.wait, over),
        write.form?.endOfWait ?? (settings.keepAborted ? request.signal : over),
      ).catch(() => {}),
    ];
    let [queuedAt, waited] = beginWait();
    const readInTime = async (): Promise<StoredRequest> => {
      const later = read();
      if (now) return later;
      const quick = await Promise.race([later, sleep(Math.min(SLOW_STREAM, settings.wait / 2), over)]);
      if (quick || !hasStream(request, write.init)) return later;
      // The call counts as made when its stream ends.
      place.release();
      await later;
      [queuedAt, waited] = beginWait();
      return later;
    };
    const [stored, hasLock] = await unlessAborted(Promise.all([readInTime(), locked, place.earlier]), write.signal);
    const shared = await write.form?.repeats(stored);
    if (shared) return shared;

    // Another page may have sent it from the journal while this one was in the back/forward cache.
    const stopIfJournaled = (): void => {
      if (write.storedIn) throw left.reason;
    };
    stopIfJournaled();
    const limit = timeLimit(settings, sizeOf(stored));
    let leasedAt = 0;
    const leaseFor = (mayWait: boolean): Lease | undefined => {
      stopIfJournaled();
      if (isBehind) return undefined;
      leasedAt = performance.now();
      const ms = leaseLength(limit, hasLock, mayWait ? settings.wait : 0);
      return { since: Date.now(), ms: left.aborted ? 0 : ms, hasLock, queuedAt };
    };
    const add = (form: StoredRequest): Promise<Added> =>
      store.add({ id, key, lane: laneOf(key), request: form }, leaseFor);
    const adding = add(stored);
    // The store keeps the order from here on, except for a Blob, which may need a second try.
    if (!(stored.body instanceof Blob)) place.release();
    const added = await adding.catch(async (error: unknown): Promise<Added> => {
      // Safari's private windows store bytes, but no Blob.
      if (!(stored.body instanceof Blob && isBrokerError(error, "StorageUnavailable"))) throw error;
      return add({ ...stored, body: await stored.body.arrayBuffer() });
    });
    if (write.storedIn) store.journal.remove(id);
    write.storedIn = "database";
    return { ...added, stored, leasedAt, waited };
  }

  /** A page that is left sees no commit end. So the request goes to the journal, and with `keepalive` to the server too. */
  #leave(write: Write, { now }: Capture, over: AbortSignal): void {
    const { store, closed } = this.#host;
    const { id, key, request, settings } = write;
    const lane = laneOf(key);
    // When the page returns, the lease is over, and Firefox would never settle the attempt.
    if (request.keepalive) globalThis.addEventListener("pageshow", () => write.abort.abort(), { signal: over });
    if (!this.#unsettled.has(id) || write.signal.aborted) return;
    const isFirst = [...store.journal.list(), ...this.#unsettled.values()].find((other) => other.key === key) === write;
    if (!write.storedIn && now && store.journal.add({ id, key, lane, request: now })) write.storedIn = "journal";

    const hasBacklog = store.cache.lastSeen.some((other) => other.lane === lane && !this.#unsettled.has(other.id));
    // No page sees the answer, so the stored request is sent as well. Without a key, any server would apply both.
    const hasKey = request.mode !== "no-cors" && (settings.idempotencyKey !== false || request.headers.has(KEY_HEADER));
    if (request.keepalive && !hasBacklog && (!write.storedIn || (isFirst && hasKey)))
      write.running ??= attempt(write, now, () => !closed.aborted);
  }

  /** Sends the request as plain `fetch` would, unless it is known to overtake a stored one. */
  async #sendUnstored(write: Write, { read }: Capture, error: unknown): Promise<Response> {
    const { name, store, closed } = this.#host;
    const { id, key, request, running } = write;
    this.#unsettled.delete(id);
    request.signal.throwIfAborted();
    if (running && (await running) !== UNSENT) return responseOf(await running);
    await this.#storing.get(key);
    await store.added;
    const listing = store.list();
    // In a page that was frozen, the first timer may fire before the read has had any time.
    const records = await within(POLL, listing)
      .catch(() => within(POLL, listing))
      .catch(() => store.cache.lastSeen);
    if (isBrokerError(error, "VersionTooNew") || records.some(({ lane }) => lane === laneOf(key))) throw error;
    report(`A request of "${name}" could not be stored`, error, "It is sent once, as by plain fetch.");
    return sendOnce(write, await read().catch(() => undefined), closed);
  }
}
