// The page's half: it registers the worker, tells it whose page this is, and connects the panels.
import { USER_TAG } from "../../shared/request/credentials.js";
import { pageUser } from "../forms/page-user.js";
import { withoutHash } from "../http/target.js";
import type { OfflineFetch } from "../types/fetch.js";
import { defineElement } from "../unsent/element.js";
import { isChromium } from "../../shared/chromium.js";
import { safely } from "../../shared/errors.js";
import type { FormsHook, Receipt } from "../util/forms-hook.js";
import { report } from "../../shared/unheard.js";
import { within } from "../../shared/waiting.js";
import { loadEngine } from "./engine.js";
import { type FromPage, type FromWorker, type News, SITE } from "./messages.js";
import { openQueue } from "./queue.js";
import type { SiteSettings } from "./settings.js";
import { onSignOutElsewhere } from "./sign-outs.js";
import { SITE_STARTED } from "../../shared/symbols.js";
import { offlineHooksOf } from "../hooks.js";

/** Milliseconds. A worker that a site has copied never replies. */
const REPLY_TIMEOUT = 5_000;
/** Milliseconds between messages to a worker that has work. Browsers stop one that gets no event for 30 s. */
const PING = 10_000;
const NOT_OFFLINE = "The site will not work offline";

const userTag = (): HTMLMetaElement | null => document.querySelector(`meta[name="${USER_TAG}"]`);
const currentUser = (): string => userTag()?.content ?? "";

export function startPage(settings: SiteSettings, type: WorkerType): void {
  if (SITE_STARTED in globalThis) return;
  Reflect.set(globalThis, SITE_STARTED, true);
  defineElement();
  const begin = (): void => new Page(settings).start(type);
  if (!safely(() => navigator.serviceWorker))
    report(NOT_OFFLINE, "this page can't have a service worker", "It needs HTTPS or localhost.");
  else if (document.readyState === "loading") document.addEventListener("DOMContentLoaded", begin);
  else begin();
}

class Page {
  readonly #settings: SiteSettings;
  #registration: ServiceWorkerRegistration | undefined;
  #queue: { user: string; offline: OfflineFetch; over: AbortController } | undefined;
  /** Undefined until the queue has been read. */
  #hasWaiting: boolean | undefined;
  #url = "";
  #firstReceipts: Promise<void> | undefined;

  constructor(settings: SiteSettings) {
    this.#settings = settings;
  }

  start(type: WorkerType): void {
    const workers = navigator.serviceWorker;
    this.#follow();
    new MutationObserver(this.#follow).observe(document, {
      childList: true,
      subtree: true,
      attributeFilter: ["content"],
    });
    for (const name of ["pageshow", "turbo:load"]) addEventListener(name, this.#announce);
    // `form.submit()` fires only the second.
    for (const name of ["submit", "formdata"]) addEventListener(name, () => this.#tell({ kind: "submits" }), true);
    onSignOutElsewhere(() => this.#tell({ kind: "signsOut" }));
    workers.addEventListener("controllerchange", this.#announce);
    workers.addEventListener("message", ({ data }) => this.#hear(data?.[SITE]));
    setInterval((): void => {
      // Firefox stops it even during a slow form or a download, and no page knows when a download ends.
      if (this.#hasWaiting || !isChromium()) workers.controller?.postMessage([]);
    }, PING);
    this.#register(type).catch((error: unknown): void => {
      // A worker that is installed goes on working.
      if (workers.controller?.scriptURL !== this.#settings.worker)
        report(NOT_OFFLINE, error, "Check the option `worker`, and the site's Content Security Policy.");
    });
  }

  async #register(type: WorkerType): Promise<void> {
    const workers = navigator.serviceWorker;
    const register = (as: WorkerType): Promise<ServiceWorkerRegistration> =>
      workers.register(this.#settings.worker, { type: as, updateViaCache: "none" });
    // A bundle also runs in browsers that have no module workers.
    this.#registration = await register(type).catch((error) =>
      type === "module" ? register("classic") : Promise.reject(error),
    );
    if (!workers.controller) this.#announce();
    const installing = this.#registration?.installing;
    await new Promise((resolve) => installing?.addEventListener("statechange", resolve));
    if (installing?.state === "redundant")
      throw new Error("The worker can't reach the site. It needs connect-src 'self'.");
  }

  /** Turbo and htmx change the user, the URL and the panels without a new document. */
  readonly #follow = (): void => {
    const user = currentUser();
    const isNew = user !== this.#queue?.user || this.#url !== withoutHash(location.href);
    const offline = user === this.#queue?.user ? this.#queue.offline : this.#open(user);
    for (const panel of document.getElementsByTagName("pocket-unsent")) {
      if (panel.offline !== offline) panel.offline = offline;
    }
    this.#url = withoutHash(location.href);
    if (isNew) this.#announce();
  };

  #open(user: string): OfflineFetch {
    const offline = openQueue(this.#settings, user, {
      loadWasm: () => loadEngine(this.#settings.wasm),
      onVisit: () => this.#tell({ kind: "visited" }),
    });
    const over = new AbortController();
    this.#queue?.over.abort();
    this.#queue = { user, offline, over };
    this.#hasWaiting = undefined;
    offlineHooksOf(offline).missedForms = this.#missed;
    // A copied worker needs this until ours has replaced it.
    void pageUser();
    const onRows = (): void => {
      const before = this.#hasWaiting;
      this.#hasWaiting = offline.unsent.getSnapshot()?.some(({ state }) => state !== "failed");
      if (this.#hasWaiting !== before) this.#announce();
    };
    over.signal.addEventListener("abort", offline.unsent.subscribe(onRows));
    onRows();
    this.#hook?.receipts?.watch(this.#passReceipts, over.signal);
    this.#firstReceipts = this.#passReceipts();
    return offline;
  }

  get #hook(): FormsHook | undefined {
    return offlineHooksOf(this.#queue?.offline).forms;
  }

  /** The worker must remember a sent form after its receipt has been dismissed. */
  readonly #passReceipts = async (): Promise<void> => {
    const user = this.#queue?.user;
    // The panel reports a storage that fails.
    const receipts = await this.#hook?.receipts?.list().catch(() => []);
    if (receipts?.length && user === currentUser()) this.#tell({ kind: "sent", receipts });
  };

  readonly #missed = async (): Promise<Receipt[]> => {
    if (!navigator.serviceWorker.controller) return [];
    await this.#firstReceipts;
    const { port1, port2 } = new MessageChannel();
    const reply: Promise<Receipt[]> = new Promise((resolve): void => {
      port1.onmessage = ({ data }): void => resolve(data);
    });
    this.#tell({ kind: "missed" }, [port2]);
    return within(REPLY_TIMEOUT, reply)
      .catch(() => [])
      .finally(() => port1.close());
  };

  readonly #announce = (): void => {
    if (document.readyState !== "complete" || this.#hasWaiting === undefined) this.#tell({ kind: "here" });
    else this.#tell({ kind: "shown", ...loaded(), hasWaiting: this.#hasWaiting, wasm: this.#settings.wasm });
  };

  #hear(message: FromWorker | undefined): void {
    if (!message) return;
    if (message.user !== undefined) userTag()?.setAttribute("content", message.user);
    this.#tell({ kind: "here" });
  }

  #tell(news: News, ports: MessagePort[] = []): void {
    const message: FromPage = {
      ...news,
      user: currentUser(),
      url: withoutHash(location.href),
      openedAt: performance.timeOrigin,
      passwords: [...document.querySelectorAll<HTMLInputElement>("input[type=password]")].map(({ name }) => name),
    };
    (navigator.serviceWorker.controller ?? this.#registration?.active)?.postMessage({ [SITE]: message }, ports);
  }
}

/** What may have loaded before the worker ran, or before it knew the user. */
function loaded(): { files: string[]; images: string[]; isFromGet: boolean } {
  const [navigation] = performance.getEntriesByType("navigation") as PerformanceNavigationTiming[];
  const resources = performance.getEntriesByType("resource") as PerformanceResourceTiming[];
  const tags = document.querySelectorAll<HTMLScriptElement & HTMLLinkElement>("script[src], link[rel~=stylesheet]");
  const namesOf = (type: string): string[] =>
    resources.filter(({ initiatorType }) => initiatorType === type).map(({ name }) => name);
  return {
    files: [...[...tags].map((tag) => tag.src ?? tag.href), ...namesOf("script")],
    images: namesOf("img"),
    // A page can't ask for its method.
    isFromGet: document.referrer === "" || Boolean(navigation?.redirectCount),
  };
}
