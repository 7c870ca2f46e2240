// Asking the browser for `sync` events.
import { safely } from "../../shared/errors.js";
import { newWorkTag } from "../util/sync-tags.js";
import type { Broker, BrokerEvents } from "../../broker/index.js";
import { nextDue } from "./delayed.js";
import { hooksOf } from "../../broker/add-on.js";

/** The browsers' own, which TypeScript does not know. */
export interface SyncManager { register(tag: string): Promise<void>; getTags(): Promise<string[]> }

/** Commits within so many milliseconds of the last asking are asked for together. */
const PAUSE = 1_000;
/** Chromium refuses a longer tag. */
const MAX_TAG_LENGTH = 10_240;

/**
 * One `registerBackgroundSync`. The first commit is asked for at once, and those of the next second together at its end, or when the page is hidden.
 *
 * A request during an event brings another as soon as that ends, and each event ends the back-offs. If every failed attempt asked again, a server that
 * is down would get requests without a pause. So while the tag is registered, only new work or a change in the number of messages asks again.
 */
export class BackgroundSync {
  /** Nothing can be asked for before a worker is active: these will be. */
  readonly #workers: Partial<EventTarget>[];
  readonly #manager: SyncManager;
  readonly #broker: Broker;
  readonly #tag: string;
  readonly #queues: ReadonlySet<string>;
  /** The queues that were neither named nor a saga's at the last look. */
  #ignored: ReadonlySet<string> = new Set();
  /** Set while nothing is to be asked for yet. */
  #pause: ReturnType<typeof setTimeout> | undefined;
  #isLooking = false;
  /** The look that is under way has not yet decided on the news that started it. */
  #isDeciding = false;
  /** Something was committed since the last look began. */
  #isWanted = false;
  /** What the last look found, as text that a failed attempt does not change. */
  #found = "";
  /** When the next delayed message is due. It is read again only after a change, because a custom store may be on a server. */
  #due: Promise<number | undefined> | undefined;
  /** `pagehide` has fired. A registration could then crash the process of the service worker in Chromium. */
  #hasLeft = false;
  /** The last look relied on a registered event, which may have been about to end. One more look follows the pause. */
  #isUnsure = false;
  #isOver = false;
  /** Whether the last asking failed, and was told. */
  #hasFailed = false;

  readonly #heard = ({ detail: { transmission, delayed, queues } }: CustomEvent<BrokerEvents["changed"]>): void => {
    if (delayed) this.#due = undefined;
    // The last edit of a debounced save often comes just before the tab closes, with no time for a look. If the browser refuses, the look reports it.
    if (delayed && !this.#hasLeft) safely(() => this.#manager.register(newWorkTag(this.#tag)).catch(() => {}));
    if (transmission || delayed || queues.some((queue) => !this.#ignored.has(queue))) this.#want();
  };
  readonly #wake = (): void => this.#want();
  readonly #hidden = ({ type }: Event): void => {
    if (type === "visibilitychange" && document.visibilityState !== "hidden") return;
    if (!(this.#isWanted || this.#isUnsure || this.#isDeciding)) return;
    // The page may be put away before anything could be looked up. An event too many does no harm.
    this.#isWanted = this.#isUnsure = this.#isDeciding = false;
    void this.#ask(true);
  };
  readonly #moved = ({ type }: Event): void => {
    this.#hasLeft = type === "pagehide";
    if (!this.#hasLeft) this.#want();
  };
  readonly #closed = (): void => this.end();

  constructor(registration: object, manager: SyncManager, broker: Broker, tag: string, queues: ReadonlySet<string>) {
    const { installing, waiting } = registration as { installing?: Partial<EventTarget> | null; waiting?: Partial<EventTarget> | null };
    this.#workers = [installing, waiting].filter((worker) => worker !== null && worker !== undefined);
    this.#manager = manager;
    this.#broker = broker;
    this.#tag = tag;
    this.#queues = queues;
    for (const worker of this.#workers) worker.addEventListener?.("statechange", this.#wake);
    broker.addEventListener("changed", this.#heard);
    broker.addEventListener("close", this.#closed);
    globalThis.document?.addEventListener("visibilitychange", this.#hidden);
    // When a tab closes, `visibilitychange` may come too late for Chromium to accept the tag.
    globalThis.addEventListener?.("beforeunload", this.#hidden);
    for (const type of ["pagehide", "pageshow"]) globalThis.addEventListener?.(type, this.#moved);
    this.#want();
  }

  end(): void {
    this.#isOver = true;
    clearTimeout(this.#pause);
    this.#broker.removeEventListener("changed", this.#heard as (event: Event) => void);
    this.#broker.removeEventListener("close", this.#closed);
    globalThis.document?.removeEventListener("visibilitychange", this.#hidden);
    globalThis.removeEventListener?.("beforeunload", this.#hidden);
    for (const type of ["pagehide", "pageshow"]) globalThis.removeEventListener?.(type, this.#moved);
    for (const worker of this.#workers) worker.removeEventListener?.("statechange", this.#wake);
  }

  #want(): void {
    this.#isWanted = true;
    if (!this.#isLooking && this.#pause === undefined) void this.#look();
  }

  async #look(): Promise<void> {
    this.#isLooking = true;
    while ((this.#isWanted || this.#isUnsure) && this.#pause === undefined && !this.#isOver) {
      const hasNews = this.#isWanted;
      this.#isWanted = this.#isUnsure = false;
      this.#isDeciding = true;
      const need = await this.#need();
      this.#isDeciding = false;
      if (this.#isOver) break;
      if (need === "event" || need === "second event") await this.#ask(need === "second event");
      else if (need === "registered" && hasNews) {
        this.#isUnsure = true;
        this.#startPause();
      }
    }
    this.#isLooking = false;
  }

  async #need(): Promise<"nothing" | "registered" | "event" | "second event"> {
    try {
      const before = this.#found;
      const [{ transmissionQueued, sends, enqueued }, queues] = await Promise.all([this.#broker.stats(), this.#broker.queues()]);
      this.#ignored = new Set(queues.filter(({ name, isSaga }) => !isSaga && !this.#queues.has(name)).map(({ name }) => name));
      const count = queues.reduce((sum, { name, ready }) => sum + (this.#ignored.has(name) ? 0 : ready), transmissionQueued);
      const due = await (this.#due ??= nextDue(this.#broker, (destination) => !this.#ignored.has(destination), Date.now()));
      // A replacement leaves the count as it was.
      this.#found = [count, sends, enqueued, due].join();
      if (count === 0 && due === undefined) return "nothing";
      if (!(await this.#manager.getTags()).includes(this.#tag)) return "event";
      return this.#found === before ? "registered" : "second event";
    } catch {
      this.#due = undefined;
      // It can't be seen. An event too many does no harm.
      return "event";
    }
  }

  #startPause(): void {
    clearTimeout(this.#pause);
    this.#pause = setTimeout(() => {
      this.#pause = undefined;
      if (!this.#isLooking) void this.#look();
    }, PAUSE);
  }

  async #ask(mayBeTaken: boolean): Promise<void> {
    if (this.#hasLeft) return;
    this.#startPause();
    try {
      const tags = mayBeTaken ? [this.#tag, newWorkTag(this.#tag)] : [this.#tag];
      await Promise.all(tags.map((tag) => this.#manager.register(tag)));
      this.#hasFailed = false;
    } catch (error) {
      // Not allowed, or no worker is active yet: open pages do the work. The next commit asks again.
      const name = safely(() => (error as Error).name);
      // Chromium gives InvalidAccessError when no top-level page shares this storage, as in a cross-site iframe. It gives the same error for
      // a tag that is too long, which the application must hear about.
      if (name === "InvalidAccessError" && this.#tag.length <= MAX_TAG_LENGTH) return;
      if (name === "NotAllowedError" || name === "InvalidStateError" || this.#hasFailed || this.#isOver) return;
      this.#hasFailed = true;
      hooksOf(this.#broker).broker?.warn("transmission", error);
    }
  }
}
