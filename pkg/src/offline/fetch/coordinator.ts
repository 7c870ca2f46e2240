// Keeps one offline fetch going: after each change it reads the requests, has them sent early or by the engine, and updates `unsent`.
import type { SyncManager } from "../service-worker/register.js";
import { unlessAborted } from "../../shared/abort.js";
import { coalesced } from "../../shared/coalesce.js";
import { safely, shown } from "../../shared/errors.js";
import { persistSilently } from "../../shared/eviction.js";
import { newWorkTag, SYNC_TAG } from "../util/sync-tags.js";
import { sleep } from "../../shared/waiting.js";
import { outsideAngular } from "../../shared/zones.js";
import { VERSION } from "../util/version.js";
import { POLL } from "./cache.js";
import { EarlyAttempts } from "./early.js";
import { EngineLoader } from "./engine-loader.js";
import type { Host, OpenEngine, Row } from "./host.js";
import { awaitsEngine, isFailed, isLeased, isRelayed, type Listed, type RequestRecord } from "./record.js";
import type { Settings } from "./settings.js";
import { RequestStore } from "./store.js";
import { type Found, Unsent } from "./unsent.js";

/** Milliseconds between reads while the engine has every request, or the storage fails. */
const SLOW_POLL = 5_000;
/** The changes to a longer list share a read. */
const SHORT_LIST = 10;
/** Its reads are so many milliseconds apart, and one more for every few records. */
const PACE = 250;
const RECORDS_PER_MS = 4;
/** Milliseconds from `pagehide` within which Firefox interrupts a closing tab. */
const INTERRUPTION = 30;

/** Firefox ends the script that is running, once, when it closes a site's last tab. Better this loop than a listener that saves. */
function awaitInterruption({ isTrusted, persisted }: PageTransitionEvent): void {
  if (!isTrusted || persisted || !navigator.userAgent.includes("Firefox/")) return;
  // Unlike the page's clocks, an event's time stamp is never replaced by a test's fake timers.
  const now = (): number => new Event("").timeStamp;
  for (const end = now() + INTERRUPTION; now() < end;);
}

export class Coordinator implements Host {
  readonly version: string = VERSION;
  readonly store: RequestStore;
  readonly unsent: Unsent;
  readonly loader: EngineLoader;
  readonly early: EarlyAttempts;
  readonly firstRead: Promise<unknown>;
  /** The engine's messages at the last read. They include any that the application has enqueued on the broker itself. */
  pending: Row[] | undefined;
  #poll: ReturnType<typeof setTimeout> | undefined;
  #sync: SyncManager | undefined;
  #page = new AbortController();

  constructor(
    readonly name: string,
    public settings: Settings,
    readonly closed: AbortSignal,
    open: OpenEngine,
  ) {
    this.store = new RequestStore(name, this.refreshSoon);
    this.unsent = new Unsent(this.store, closed);
    this.loader = new EngineLoader(this, open);
    this.early = new EarlyAttempts(this, this.loader);
    this.store.revive();
    void this.store.setClosed(false);
    persistSilently();
    this.#listen();
    this.firstRead = this.store.list().catch(() => {});
  }

  get left(): AbortSignal {
    // The application's listener may run before ours.
    if (globalThis.event?.type === "pagehide") this.#page.abort();
    return this.#page.signal;
  }

  readonly refresh: () => Promise<void> = coalesced(() =>
    outsideAngular(async (): Promise<void> => {
      const { store, unsent, loader, closed } = this;
      clearTimeout(this.#poll);
      if (closed.aborted) return;
      await unsent.update(() => this.#read());
      const { records, hasDone } = store.cache;
      const hasWork = records.length > 0 || (hasDone && loader.engine) || unsent.live.error !== undefined;
      if (closed.aborted || !hasWork) return;
      const isSlow = records.every((record) => loader.engine && isRelayed(record));
      this.#poll = setTimeout(this.#recheck, isSlow ? SLOW_POLL : POLL);
    }),
  );

  readonly refreshSoon: () => void = coalesced(() => this.refresh().then(this.#pace));

  /** For a request that `unsent` has already, and that has just failed or waits behind others. */
  readonly #refreshLater = coalesced(() => this.#pace().then(this.refreshSoon));

  /** The pause between two reads of a long list. Each one makes new rows for `unsent`. */
  readonly #pace = async (): Promise<void> => {
    const { length } = this.store.cache.records;
    if (length > SHORT_LIST) await outsideAngular(() => sleep(PACE + length / RECORDS_PER_MS, this.closed));
  };

  readonly #recheck = (): void => {
    this.store.cache.verify();
    void this.refresh();
  };

  async #read(): Promise<Found> {
    const { store, loader, early } = this;
    const records = await store.list();
    const { engine } = loader;
    let { error } = loader;
    // The download would compete with attempts that have just begun.
    if (!early.start(records) && records.some(early.needsEngine)) loader.loadIfDue();
    // If it fails, so does the next read, which reports that.
    if (store.cache.hasDone || records.some(awaitsEngine)) engine?.handOver().catch(() => {});
    this.pending = await engine?.reconcile(records).catch((failure: unknown): undefined => {
      error = failure;
    });
    const problem =
      error === undefined ? undefined : `The engine ${engine ? "has failed" : "can't load"}. ${shown(error).message}`;
    const { pending } = this;
    const withQuote = await this.settings.forms?.readQuotes([
      ...records.filter((record) => isFailed(record) && !(pending && isRelayed(record))).map(({ id }) => id),
      ...(pending ?? []).filter(({ state }) => state === "failed").map(({ messageId }) => messageId),
    ]);
    return { records, pending, problemOf: (id) => problem ?? engine?.problemOf(id), withQuote };
  }

  queued(record: RequestRecord): void {
    this.unsent.add(record);
    void this.#refreshLater();
    this.requestSync();
  }

  async sendAll(signal: AbortSignal, keepsPauses?: boolean): Promise<Listed[]> {
    this.early.endWaits(!keepsPauses);
    // Whatever stops the sending, the records say what is left.
    await unlessAborted(this.#untilIdle(signal, keepsPauses), signal).catch(() => {});
    this.store.cache.verify();
    return this.store.list();
  }

  async #untilIdle(signal: AbortSignal, keepsPauses?: boolean): Promise<void> {
    const { store, loader, early } = this;
    for (let hasBegun = false; !signal.aborted && !this.closed.aborted;) {
      const changed = store.cache.nextChange();
      const hadCalls = store.leases.own.size > 0 || early.isRunning;
      const records = await store.list();
      const isBusy = early.start(records) || early.isRunning || hadCalls || records.some(isLeased);
      if (!hasBegun && (loader.engine || records.some((record) => early.needsEngine(record) && !isFailed(record)))) {
        hasBegun = true;
        await loader
          .load()
          .then((engine) => engine.endWaits(signal, keepsPauses))
          .catch(() => {});
      }
      const isIdle = (await loader.engine?.idle()) ?? true;
      if (isIdle && !isBusy) {
        // This begins the requests that the engine has just refused.
        await this.refresh();
        if (!early.isRunning) return;
      }
      this.refreshSoon();
      await changed;
    }
  }

  #listen(): void {
    const { store, closed } = this;
    const on = (target: Partial<EventTarget> | undefined, type: string, listener: () => void): void =>
      target?.addEventListener?.(type, listener, { signal: closed });
    const resume = (): void => {
      if (this.left.aborted) this.#page = new AbortController();
      store.cache.connect();
      this.early.endWaits();
      this.loader.endWait();
      this.#recheck();
    };
    const suspend = (): void => {
      clearTimeout(this.#poll);
      store.disconnect();
    };
    // The page may be closing in the middle of a direct attempt.
    const requestSyncIfUnsent = (): void => {
      if (store.leases.own.size > 0 || !store.cache.records.every(isFailed)) this.requestSync();
    };
    on(globalThis, "online", resume);
    on(globalThis, "pageshow", resume);
    on(globalThis, "storage", () => store.recover()?.then(this.refresh));
    globalThis.addEventListener?.("pagehide", awaitInterruption, { capture: true, signal: closed });
    on(globalThis, "pagehide", (): void => {
      suspend();
      this.#page.abort();
    });
    on(globalThis.document, "resume", resume);
    on(globalThis.document, "freeze", (): void => {
      store.database.interrupt();
      suspend();
    });
    on(globalThis.document, "visibilitychange", () => (document.hidden ? requestSyncIfUnsent() : resume()));
    closed.addEventListener("abort", suspend);
    resume();
    this.#sync = (globalThis as { registration?: { sync?: SyncManager } }).registration?.sync;
    safely(() =>
      navigator.serviceWorker.ready.then(
        async (registration): Promise<void> => {
          this.#sync = (registration as { sync?: SyncManager }).sync;
          // `visibilitychange` may come too late for Chromium to accept the tag.
          if (this.#sync) on(globalThis, "beforeunload", requestSyncIfUnsent);
          await this.refresh();
          requestSyncIfUnsent();
        },
        () => {},
      ),
    );
  }

  requestSync(): void {
    const register = (tag: string): void => {
      // In a page that is closing, this call can crash the process of the service worker in Chromium.
      if (!this.left.aborted) this.#sync?.register(tag).catch(() => {});
    };
    if (this.left.aborted) return;
    this.#sync?.getTags().then(
      (tags) => tags.includes(SYNC_TAG) && register(newWorkTag(SYNC_TAG)),
      () => {},
    );
    register(SYNC_TAG);
  }
}
