// The first half of a call: the request is read and stored, in call order within its key.
import { credentialsIn } from "../../shared/request/credentials.js";
import { KEY_HEADER } from "../http/key.js";
import { isAnnounced, isServiceWorker, mayBeAnnounced } from "../http/own-attempts.js";
import { hasPassword, showsPassword } from "../../shared/request/passwords.js";
import { initOf } from "../http/send.js";
import { timeLimit } from "../http/settings.js";
import type { StoredRequest } from "../../shared/types/request.js";
import { unlessAborted } from "../../shared/abort.js";
import { invalid, isBrokerError } from "../../shared/errors.js";
import { resultOf } from "../../shared/indexed-db.js";
import { report } from "../../shared/unheard.js";
import { uuid } from "../../shared/uuid.js";
import { sleep, within } from "../../shared/waiting.js";
import { attempt, responseOf, sendOnce, UNSENT } from "./attempt.js";
import { POLL } from "./cache.js";
import { answerQueued, type Respond, type Stored, StoredCall, type Write } from "./call.js";
import { type Capture, capture, hasStream } from "./capture.js";
import { recordWith } from "./database.js";
import type { Host } from "./host.js";
import { leaseLength } from "./leases.js";
import { keyFor, learnOwner, whenKeyIsKnown } from "./owner.js";
import { laneOf, type RequestRecord, sizeOf } from "./record.js";
import { keyOf } from "./settings.js";
import type { Added, LeaseFor, RequestStore } from "./store.js";
import { supersedeIfDone } from "./supersede.js";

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

/** A call with what the steps of its intake share. */
interface Incoming {
  readonly write: Write;
  readonly captured: Capture;
  readonly place: Place;
  /** Aborts when the call has ended. */
  readonly over: AbortSignal;
  /** Resolves when `write.owner` is complete. */
  learning?: Promise<unknown> | undefined;
}

/** The time for which a caller waits for the server's answer. */
interface Wait {
  /** When the caller gets "queued" instead, in epoch milliseconds. */
  readonly queuedAt: number;
  readonly waited: Stored["waited"];
}

/** How the storing of a request has ended. */
type Storing =
  | { state: "stored"; added: Stored }
  /** The call is the second press of a form. It is not stored, and shares the answer to the first. */
  | { state: "repeated"; awaitFirstAnswer: () => Promise<Response> }
  /** It has a password, and is not stored. */
  | { state: "secret"; request: StoredRequest }
  /** The request is not in the database, but may be in the journal. */
  | { state: "failed"; error: unknown };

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
    const [input, init] = call;
    request.signal.throwIfAborted();
    const write = newWrite(this.#host, request, init);
    const captured = capture(request, input, init);
    const place = this.#takePlace(write.key);
    const ending = new AbortController();
    const incoming: Incoming = { write, captured, place, over: ending.signal };
    const respond: Respond = (response): void => {
      this.#unsettled.delete(write.id);
      resolve(write.form?.answer(response) ?? response);
    };
    const slow = setTimeout(() => this.#host.requestSync(), SLOW_CALL);
    this.#host.store.leases.own.add(write.id);
    try {
      const isGlobal = globalThis.fetch !== write.settings.globalFetch;
      if (mayBeAnnounced(isGlobal) && (await this.#mustPass(request, isGlobal).catch(() => false))) {
        place.release();
        return respond(await pass(write));
      }
      this.#admit(incoming);
      await this.#storeAndSend(incoming, respond);
    } finally {
      place.release();
      clearTimeout(slow);
      this.#end(write, ending);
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

  #admit(incoming: Incoming): void {
    const { write, over } = incoming;
    const { id, request, settings } = write;
    this.#host.closed.throwIfAborted();
    const [credential] = credentialsIn(request.headers);
    if (credential && !settings.hasHeaders) {
      throw invalid(
        "headers",
        `is missing. The request's header ${credential} is never stored, so pass createOfflineFetch a function that returns that header`,
      );
    }
    this.#unsettled.set(id, write);
    write.form = settings.forms?.begin(write, over);
    incoming.learning = learnOwner(this.#host, write);
  }

  async #storeAndSend(incoming: Incoming, respond: Respond): Promise<void> {
    const { write, place } = incoming;
    const ended = this.#store(incoming).finally(place.release);
    onLeave(incoming, () => this.#leave(incoming));
    const storing = await ended.catch((error: unknown): Storing => ({ state: "failed", error }));
    switch (storing.state) {
      case "stored":
        return new StoredCall(this.#host, write, storing.added, respond).run();
      case "repeated":
        return respond(storing.awaitFirstAnswer());
      case "secret":
        return respond(await this.#sendSecret(write, storing.request));
      case "failed":
        return respond(write.storedIn ? answerQueued(write) : await this.#sendUnstored(incoming, storing.error));
    }
  }

  #end({ id }: Write, ending: AbortController): void {
    const { store, closed } = this.#host;
    this.#unsettled.delete(id);
    store.leases.own.delete(id);
    // `flush` waits for the calls of its page.
    store.cache.wake();
    ending.abort(0);
    if (closed.aborted) store.disconnect();
  }

  /** Reads the request, waits for the earlier calls of its key, and stores it. Behind a backlog it gets no lease. */
  async #store(incoming: Incoming): Promise<Storing> {
    const { write, place, over, learning } = incoming;
    const { id, settings, left, signal, owner } = write;
    const { store } = this.#host;
    const hasBacklog = store.cache.hasBacklog(laneOf(write.key));
    const hold = (): Promise<boolean> | false => !left.aborted && store.leases.hold(id, left, over);
    const locked = !hasBacklog && hold();
    const keyIsKnown = learning && whenKeyIsKnown(this.#host, learning, over);
    const steps = Promise.all([readRequest(incoming), locked, place.earlier, keyIsKnown]);
    const [{ stored: read, wait }] = await unlessAborted(steps, signal);
    if (!settings.storePasswords && (await hasPassword(read))) return { state: "secret", request: read };

    const stored = { ...read, ...owner };
    const key = keyFor(this.#host, write.key, stored);
    const isBehind = hasBacklog && key === write.key;
    write.key = key;
    const hasLock = await (locked || (!isBehind && hold()));
    const awaitFirstAnswer = await write.form?.repeats(stored);
    if (awaitFirstAnswer) return { state: "repeated", awaitFirstAnswer };
    stopIfJournaled(write);

    const limit = timeLimit(settings, sizeOf(stored));
    let leasedAt = 0;
    const added = await this.#add(incoming, stored, (mayWait) => {
      stopIfJournaled(write);
      if (isBehind) return undefined;
      leasedAt = performance.now();
      const ms = leaseLength(limit, hasLock, mayWait ? settings.wait : 0);
      return { since: Date.now(), ms: left.aborted ? 0 : ms, hasLock, queuedAt: wait.queuedAt };
    });
    if (write.storedIn === "journal") store.journal.remove(id);
    write.storedIn = "database";
    void learning?.then(() => this.#addOwner(write, added.record));
    return { state: "stored", added: { ...added, stored, leasedAt, waited: wait.waited } };
  }

  /** For an owner who became known after the request was stored. */
  async #addOwner({ id, owner }: Write, record: RequestRecord): Promise<void> {
    const { subject, user } = record.request;
    record.request = { ...record.request, ...owner };
    if (record.request.subject === subject && record.request.user === user) return;
    await this.#host.store
      .amend("relaxed", [id], ({ request }) => ({ request: { ...request, ...owner } }))
      // It is then sent like a request whose user can't be known.
      .catch(() => {});
  }

  /** Adds the request to the database. `leaseFor` runs inside that transaction. */
  #add({ write, place }: Incoming, stored: StoredRequest, leaseFor: LeaseFor): Promise<Added> {
    const { id, key } = write;
    const { body } = stored;
    const add = (request: StoredRequest): Promise<Added> =>
      this.#host.store.add({ id, key, lane: laneOf(key), request }, leaseFor);
    const adding = add(stored);
    // The store keeps the order from here on, except for a Blob, which may need a second try.
    if (!(body instanceof Blob)) place.release();
    return adding.catch(async (error: unknown): Promise<Added> => {
      // Safari's private windows store bytes, but no Blob.
      if (!(body instanceof Blob && isBrokerError(error, "StorageUnavailable"))) throw error;
      return add({ ...stored, body: await body.arrayBuffer() });
    });
  }

  /** A page that is left sees no commit end. So the request goes to the journal, and with `keepalive` to the server too. */
  #leave({ write, captured, over, learning }: Incoming): void {
    const { store, closed } = this.#host;
    const { id, request, settings } = write;
    const { now } = captured;
    // When the page returns, the lease is over, and Firefox would never settle the attempt.
    if (request.keepalive) globalThis.addEventListener("pageshow", () => write.abort.abort(), { signal: over });
    if (!this.#unsettled.has(id) || write.signal.aborted) return;

    // This has to be asked before the journal has the request itself.
    const isFirst = this.#isFirstOfKey(write);
    const mayStore = !write.storedIn && now && (settings.storePasswords || !showsPassword(now));
    if (mayStore && this.#addToJournal(write, now)) {
      write.storedIn = "journal";
      // If `headers` waits for nothing, the page still runs this.
      void learning?.then((): void => {
        if (store.journal.list().some((record) => record.id === id)) this.#addToJournal(write, now);
      });
    }

    if (!request.keepalive || this.#hasBacklog(write)) return;
    // No page sees the answer, so the stored request is sent as well. Without a key, any server would apply both.
    if (!write.storedIn || (isFirst && hasIdempotencyKey(write)))
      write.running ??= attempt(write, now, () => !closed.aborted);
  }

  #addToJournal({ id, key: given, owner }: Write, read: StoredRequest): boolean {
    const request = { ...read, ...owner };
    const key = keyFor(this.#host, given, request);
    return this.#host.store.journal.add({ id, key, lane: laneOf(key), request });
  }

  /** Whether no request of its key is in the journal, and no earlier call of its key is unsettled. */
  #isFirstOfKey(write: Write): boolean {
    const waiting = [...this.#host.store.journal.list(), ...this.#unsettled.values()];
    return waiting.find(({ key }) => key === write.key) === write;
  }

  /** Whether a stored request of its key is known, apart from those of unsettled calls. */
  #hasBacklog({ key }: Write): boolean {
    return this.#host.store.cache.lastSeen.some(({ id, lane }) => lane === laneOf(key) && !this.#unsettled.has(id));
  }

  /** Sends the request as plain `fetch` would. */
  async #sendSecret(write: Write, read: StoredRequest): Promise<Response> {
    const { id, key, running, owner } = write;
    this.#unsettled.delete(id);
    if (running && (await running) !== UNSENT) return responseOf(await running);
    const response = await sendOnce(write, read, this.#host.closed);
    const newer = { order: Infinity, key, request: { ...read, ...owner } };
    await supersedeIfDone(this.#host, newer, { response, call: { input: read.url, init: initOf(read) } });
    return response;
  }

  /** Sends the request as plain `fetch` would, unless it is known to overtake a stored one. */
  async #sendUnstored({ write, captured }: Incoming, error: unknown): Promise<Response> {
    const { name, store, closed } = this.#host;
    const { id, key, request, running } = write;
    this.#unsettled.delete(id);
    request.signal.throwIfAborted();
    if (running && (await running) !== UNSENT) return responseOf(await running);

    await this.#storing.get(key);
    await store.added;
    // If this page freezes during the read, another tab may send the later calls first.
    const records = [...store.cache.lastSeen, ...(await listInTime(store))];
    if (isBrokerError(error, "VersionTooNew") || records.some(({ lane }) => lane === laneOf(key))) throw error;

    if (!store.database.isDeleted)
      report(`A request of "${name}" could not be stored`, error, "It is sent once, as by plain fetch.");
    return sendOnce(write, await captured.read().catch(() => undefined), closed);
  }
}

function newWrite(host: Host, request: Request, init: RequestInit | undefined): Write {
  const { left, store } = host;
  const settings = { ...host.settings, presume: store.users.presume };
  const id = uuid();
  const key = keyOf(settings, request);
  const { signal } = settings.keepAborted ? new AbortController() : request;
  return { id, key, owner: {}, request, signal, init: { ...init }, settings, left, abort: new AbortController() };
}

/** Sends a request that must not be stored. */
function pass({ request, settings }: Write): Promise<Response> {
  const { forms, globalFetch } = settings;
  return forms?.pass(request, globalFetch) ?? globalFetch(request);
}

/** Calls `listener` if the page is left before the call has ended, or has been left already. */
function onLeave({ write, over }: Incoming, listener: () => void): void {
  if (write.left.aborted) listener();
  else write.left.addEventListener("abort", listener, { signal: over });
}

function beginWait({ write, over }: Incoming): Wait {
  const { request, settings, form } = write;
  const earlyEnd = form?.endOfWait ?? (settings.keepAborted ? request.signal : over);
  return {
    queuedAt: Date.now() + settings.wait,
    waited: unlessAborted(sleep(settings.wait, over), earlyEnd).catch(() => {}),
  };
}

/** Begins the caller's wait, and reads the request. */
async function readRequest(incoming: Incoming): Promise<{ stored: StoredRequest; wait: Wait }> {
  const { captured, place } = incoming;
  const wait = beginWait(incoming);
  const reading = captured.read();
  if (captured.now || !(await isSlowStream(incoming, reading))) return { stored: await reading, wait };

  // A call with a slow stream counts as made when the stream ends. Later calls go first, and its wait begins again.
  place.release();
  const stored = await reading;
  return { stored, wait: beginWait(incoming) };
}

async function isSlowStream({ write, over }: Incoming, reading: Promise<StoredRequest>): Promise<boolean> {
  const patience = Math.min(SLOW_STREAM, write.settings.wait / 2);
  const readInTime = await Promise.race([reading, sleep(patience, over)]);
  return !readInTime && hasStream(write.request, write.init);
}

/** Another page may have sent the request from the journal while this one was in the back/forward cache. */
function stopIfJournaled({ storedIn, left }: Write): void {
  if (storedIn) throw left.reason;
}

function hasIdempotencyKey({ request, settings }: Write): boolean {
  return request.mode !== "no-cors" && (settings.idempotencyKey !== false || request.headers.has(KEY_HEADER));
}

/** The stored records, or those of the last read if this one fails or is slow. */
function listInTime(store: RequestStore): Promise<RequestRecord[]> {
  const listing = store.list();
  // In a page that was frozen, the first timer may fire before the read has had any time.
  return within(POLL, listing)
    .catch(() => within(POLL, listing))
    .catch(() => store.cache.lastSeen);
}
