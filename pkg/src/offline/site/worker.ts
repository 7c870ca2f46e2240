// The worker's half: which requests it answers, and what it does with the pages' messages.
import { handleSync } from "../service-worker.js";
import { coalesced } from "../../shared/coalesce.js";
import { changesSince, noteChanges } from "./changes.js";
import { listCopies } from "./copies.js";
import { engineKeeper } from "./engine.js";
import { answerFile, copyFiles, copyImages, mayAnswerFile } from "./files.js";
import { deleteOldCopies, deleteOthersOutcomes } from "./leftovers.js";
import { type Load, memory, noteVisit, recall, remember } from "./memory.js";
import { type FromPage, type Shown, SITE } from "./messages.js";
import { untilCopied } from "./network.js";
import { answerPage } from "./pages.js";
import { readPolicy } from "./policy.js";
import { refreshPages } from "./refresh.js";
import { type FetchEvent, scope } from "./scope.js";
import { isOwn, type SiteSettings } from "./settings.js";
import { loadOf, noteMessage, noteSignOut, tabOf } from "./tabs.js";
import { answerWrite, needsWorker, noteUnseenWrite, queueOf } from "./writes.js";

/** Milliseconds after the installation at which a worker that still waits asks again to take over. */
const SKIP_AGAIN = 2_000;

export function startWorker(settings: SiteSettings): void {
  const inbox = new Inbox(settings);
  let policy: string | undefined;
  const install = async (): Promise<void> => {
    void scope.skipWaiting();
    policy = await readPolicy();
    // If an event reaches the old worker while Chromium stops it, that one restarts and stays for up to five minutes.
    setTimeout(() => scope.skipWaiting(), SKIP_AGAIN);
  };
  const activate = async (): Promise<void> => {
    // The site's former worker may have enabled navigation preload, and each page would then be requested twice.
    await Promise.allSettled([scope.registration.navigationPreload?.disable(), recall()]);
    memory.policy = policy ?? (await readPolicy().catch(() => memory.policy));
    await Promise.all([remember(), scope.clients.claim()]);
    await deleteOldCopies(settings.ahead);
  };
  scope.addEventListener("install", (event) => event.waitUntil(install()));
  scope.addEventListener("activate", (event) => event.waitUntil(activate()));
  scope.addEventListener("fetch", (event): void => {
    const answer = handlerFor(settings, event);
    if (answer) event.respondWith(recall().then(() => answer(event)));
  });
  scope.addEventListener("message", (event): void => {
    const message: FromPage | undefined = event.data?.[SITE];
    if (message?.kind === "signsOut") event.waitUntil(recall().then(() => noteSignOut(event)));
    else if (message) event.waitUntil(inbox.hear(event.source.id, message, event.ports[0]).finally(remember));
  });
  handleSync(() => recall().then(() => queueOf(settings, memory.user).broker()));
}

/** Undefined leaves the request to the browser. */
function handlerFor(settings: SiteSettings, event: FetchEvent): ((event: FetchEvent) => Promise<Response>) | undefined {
  const { url, method, mode, destination, headers, cache, credentials } = event.request;
  if (method === "HEAD" || method === "OPTIONS" || !url.startsWith("http")) return undefined;
  if (method !== "GET") {
    if (needsWorker(settings, event)) return () => answerWrite(settings, event);
    event.waitUntil(noteUnseenWrite(event));
    return undefined;
  }
  if (cache === "no-store" || cache === "only-if-cached" || headers.has("range")) return undefined;
  if (/^(script|style|image|font)$/.test(destination)) return mayAnswerFile(url) ? answerFile : undefined;
  // The copies are the signed-in user's.
  if (credentials === "omit" || headers.has("authorization")) return undefined;
  const mayBeHtml = destination === "" && /html|^\*\/\*$/.test(headers.get("accept") ?? "*/*");
  return isOwn(url) && (mode === "navigate" || mayBeHtml) ? answerPage : undefined;
}

class Inbox {
  readonly #keepEngine = engineKeeper(() => memory.wasm);
  readonly #refresh: () => Promise<void>;

  constructor(settings: SiteSettings) {
    this.#refresh = coalesced(() => refreshPages(settings));
  }

  async hear(client: string, message: FromPage, port: MessagePort | undefined): Promise<void> {
    await recall();
    await noteMessage(client, message);
    const { user, url } = message;
    const load = loadOf(tabOf(client), url);
    if (message.kind === "visited") noteVisit();
    if (message.kind === "shown") await this.#prepare(message, load);
    if (message.kind === "missed")
      port?.postMessage(user === memory.user && load?.from === "copy" ? await changesSince(url, load.at) : []);
    if (message.kind === "sent" && user === memory.user) {
      const receipts = message.receipts.filter(({ at }) => at > memory.receiptsUntil);
      memory.receiptsUntil = Math.max(memory.receiptsUntil, ...receipts.map(({ at }) => at));
      await noteChanges(user, receipts);
    }
  }

  async #prepare(page: FromPage & Shown, load: Load | undefined): Promise<void> {
    memory.wasm = page.wasm;
    // A hard reload leaves a page without its worker. This fails while the worker is not active yet.
    if (load?.from === "unseen") await scope.clients.claim().catch(() => {});
    // What fails is tried again after the next page.
    await Promise.allSettled([remember(), this.#keepEngine().finally(deleteOthersOutcomes), this.#copy(page, load)]);
  }

  async #copy(
    { user, url, files, images, isFromGet, hasWaiting }: FromPage & Shown,
    load: Load | undefined,
  ): Promise<void> {
    await untilCopied();
    if (user !== memory.user) return;
    if (load?.url === url && (load.lacksCopy || (load.from === "unseen" && isFromGet))) {
      Object.assign(load, { from: "network", lacksCopy: false });
      memory.wanted.push(url);
    }
    const copied = new Set((await listCopies()).map(({ key }) => key));
    await copyFiles(files.filter((file) => !copied.has(file)));
    // A load between a queued form's visit and its attempt could spoil the token.
    if (!hasWaiting) await this.#refresh();
    await copyImages(images.filter((image) => !copied.has(image)));
  }
}
