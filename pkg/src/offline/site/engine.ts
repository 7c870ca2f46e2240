// The wasm, cached under its hash, so that a script only ever finds the one that it was built with.
import { init } from "../../broker/index.js";
import { coalesced } from "../../shared/coalesce.js";
import { report } from "../../shared/unheard.js";
import { isUsable } from "./network.js";

/** In base64. build.mjs defines it. */
declare const WASM_SHA256: string;

const CACHE = "pocket-broker:site-engine";

const versioned = (url: string): string => `${url}${url.includes("?") ? "&" : "?"}v=${encodeURIComponent(WASM_SHA256)}`;
const key = (): string => versioned("/pocket-broker-engine");
const cached = (): Promise<Response | undefined> => caches.match(key(), { cacheName: CACHE }).catch(() => undefined);

export const loadEngine = async (url: string | undefined): Promise<void> =>
  init((await cached()) ?? (url && versioned(url)));

/** Gives a function that downloads the wasm, unless it is cached. */
export const engineKeeper = (urlOf: () => string | undefined): (() => Promise<void>) =>
  coalesced(async (): Promise<void> => {
    const url = urlOf();
    if (!url || (await cached())) return;
    const response = await fetch(versioned(url), { cache: "no-cache" });
    if (!isUsable(response) || response.status >= 500) return;
    const bytes = await response.arrayBuffer();
    const hash = new Uint8Array(await crypto.subtle.digest("SHA-256", bytes));
    if (btoa(String.fromCharCode(...hash)) !== WASM_SHA256)
      return report("This is not the .wasm file of this version", url, "Copy it again, or set `wasm`.");
    await caches.delete(CACHE);
    await (await caches.open(CACHE)).put(key(), new Response(bytes));
  });
