// What the worker knows about the session and the tabs. It is stored, because the browser stops an idle worker.
import { coalesced } from "../../shared/coalesce.js";

const CACHE = "pocket-broker:site";
const KEY = "/pocket-broker-site";

/** How a tab has got one of its pages. "history" is the browser's own cache, and "unseen" is past the worker. */
export interface Load {
  url: string;
  /** When the server was asked for it. */
  at: number;
  from: "network" | "form" | "copy" | "history" | "unseen";
  /** It followed a form, so it is loaded again once the tab shows it. */
  lacksCopy?: boolean;
}

export interface Tab {
  user?: string;
  /** The worker has asked for its user. */
  wasAsked?: boolean;
  passwords?: string[];
  /** Newest first. With Turbo or htmx, one document shows many pages. */
  loads: Load[];
}

/** Instants are from `now`. */
class Memory {
  /** Of the newest page from the server. All copies are this user's. */
  user = "";
  userSince = 0;
  /** A page from before this instant may have lost its token to a request of ours. */
  visitedAt = 0;
  /** A page from before this instant may be of another session. */
  signedAt = 0;
  /** A form has been answered, and no page has followed yet. The next one may have a message that is shown once. */
  mayHaveFlash = false;
  /** Pages that were shown, but could not be copied then. */
  wanted: string[] = [];
  /** The `at` of the newest receipt that `changes` has. */
  receiptsUntil = 0;
  /** The `userSince` for which the outcomes of other users were deleted. */
  cleanedFor = -1;
  wasm: string | undefined;
  /** The worker's Content Security Policy. */
  policy = "";
  /** The policy of the newest page does not forbid the engine. */
  pagesAllowWasm = true;
  /** By client id, oldest first. */
  tabs: Record<string, Tab> = {};
  latest = 0;
}

export const memory: Memory = /* @__PURE__ */ new Memory();

/** Epoch milliseconds that never repeat or go back, whatever the device's clock does. */
export function now(): number {
  memory.latest = Math.max(Date.now(), memory.latest + 0.01);
  return memory.latest;
}

let recalling: Promise<unknown> | undefined;

/** Each event awaits this first. If nothing can be read, every open page counts as stale. */
export function recall(): Promise<unknown> {
  recalling ??= caches
    .match(KEY, { cacheName: CACHE })
    .then(async (stored) => Object.assign(memory, await stored?.json()))
    .catch(() => {});
  return recalling;
}

export const remember: () => Promise<unknown> = /* @__PURE__ */ coalesced(() =>
  caches
    .open(CACHE)
    // On a full disk, no user is better than the last one.
    .then((cache) => cache.put(KEY, new Response(JSON.stringify(memory))).catch(() => cache.delete(KEY)))
    .catch(() => {}),
);

export function noteVisit(): void {
  memory.visitedAt = now();
  void remember();
}
