// Which tab a form comes from, and who is signed in.
import { deleteOthersQuotes } from "../forms/quotes.js";
import { withoutHash } from "../http/target.js";
import { sleep } from "../../shared/waiting.js";
import { deleteCopies } from "./copies.js";
import { deleteOthersOutcomes } from "./leftovers.js";
import { type Load, memory, now, remember, type Tab } from "./memory.js";
import type { FromPage } from "./messages.js";
import { type FetchEvent, scope, tell, type WorkerEvent } from "./scope.js";

const LOADS_PER_TAB = 20;
/** They may be loading, or return from the back/forward cache. */
const ABSENT_TABS = 20;
/** Milliseconds by which a page's message and its form may be apart. */
const MESSAGE_DELAY = 1_000;

/** The pages that have just submitted a form, newest first. */
let submitters: { id: string; url: string; at: number }[] = [];
const listeners = new Set<() => void>();

export function tabOf(id: string): Tab {
  if (!id) return { loads: [] };
  memory.tabs[id] ??= { loads: [] };
  return memory.tabs[id];
}

/** A script may have changed the URL since the last load. */
export const loadOf = ({ loads }: Tab, url: string): Load | undefined =>
  loads.find((load) => load.url === url) ?? loads[0];

export function noteLoad(tab: Tab, load: Load): void {
  tab.loads = [load, ...tab.loads.filter(({ url }) => url !== load.url)].slice(0, LOADS_PER_TAB);
}

/** The server has named this user in a page that was requested at `at`. */
export async function noteUser(user: string, at: number): Promise<void> {
  if (user !== memory.user && at > memory.userSince) await beginSession(user, at);
}

async function beginSession(user: string, at: number): Promise<void> {
  Object.assign(memory, { user, userSince: at, signedAt: at, wanted: [], receiptsUntil: 0 });
  for (const tab of Object.values(memory.tabs)) tab.loads = tab.loads.filter((load) => load.at >= at);
  await Promise.all([deleteCopies(), deleteOthersQuotes(user)]);
  await remember();
}

/** The next page may be on another site, or never arrive. If the session has survived, that page will name its user again. */
export async function noteSignOut(event: WorkerEvent): Promise<void> {
  await beginSession("", now());
  // If this fails, it is tried again after the next page.
  event.waitUntil(deleteOthersOutcomes().catch(() => {}));
}

export async function noteMessage(id: string, { kind, user, url, openedAt, passwords }: FromPage): Promise<void> {
  const tab = tabOf(id);
  const isFirst = tab.passwords === undefined;
  Object.assign(tab, { user, passwords });
  if (kind === "submits") submitters = [{ id, url, at: performance.now() }, ...recentSubmitters()];
  for (const listener of listeners) listener();
  if (!isFirst) return;
  if (tab.loads.length === 0) noteLoad(tab, { url, at: openedAt, from: "unseen" });
  const load = loadOf(tab, url);
  if (load && load.from !== "copy" && load.from !== "history") await noteUser(user, load.at);
  const open = new Set((await scope.clients.matchAll()).map((client) => client.id));
  const absent = Object.keys(memory.tabs).filter((other) => !open.has(other));
  for (const other of absent.slice(0, -ABSENT_TABS)) delete memory.tabs[other];
}

const recentSubmitters = (): typeof submitters => submitters.filter(({ at }) => performance.now() - at < MESSAGE_DELAY);

/** The client id of the page that has made this write, or "". */
export async function submitterOf({ request, clientId }: FetchEvent): Promise<string> {
  const tab = tabOf(clientId);
  if (request.mode !== "navigate") {
    submitters = submitters.filter(({ id }) => id !== clientId);
    if (tab.user !== undefined || tab.wasAsked) return clientId;
    tell(await scope.clients.get(clientId), {});
    await fromMessages(() => tab.user);
    tab.wasAsked = true;
    return clientId;
  }
  // The client of a navigation is missing in some browsers, and in others it is the form's target.
  if (tab.loads.some(({ url }) => url === request.referrer)) return clientId;
  const isShortened = request.referrer === `${location.origin}/`;
  const announced = await fromMessages(() =>
    recentSubmitters().find(({ url }) => isShortened || url === request.referrer),
  );
  if (announced) {
    submitters = submitters.filter(({ id }) => id !== announced.id);
    return announced.id;
  }
  return (
    clientId || ((await scope.clients.matchAll()).find(({ url }) => withoutHash(url) === request.referrer)?.id ?? "")
  );
}

/** Waits a moment for a message after which `find` gives something. */
async function fromMessages<T>(find: () => T | undefined): Promise<T | undefined> {
  const found = new AbortController();
  const look = (): void => {
    if (find() !== undefined) found.abort();
  };
  listeners.add(look);
  look();
  await sleep(MESSAGE_DELAY, found.signal);
  listeners.delete(look);
  return find();
}
