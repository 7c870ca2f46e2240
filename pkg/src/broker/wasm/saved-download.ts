// Keeps an unfinished download of the wasm in Cache Storage, for the next page and for other tabs. Without it, a download only takes longer.
import { wasmExports } from "../../../wasm/pocket_broker.js";
import { within } from "../../shared/waiting.js";

const CACHE = "pocket-broker:download";
/** Not the file's URL, under which an application's `caches.match` would find half a file. */
const KEY = "/pocket-broker-download";
/** Milliseconds to wait for Cache Storage. */
const PATIENCE = 2_000;

/** The names of the exports differ between builds, which may share a URL. */
const sourceOf = (url: string): string => encodeURI(`${url} ${wasmExports}`);

/** The last deletion. WebKit lets a later call overtake it, which would find the bytes of an outdated file. */
let deletion: Promise<unknown> = Promise.resolve();

/** Undefined if Cache Storage is missing, full or silent. */
async function attempt<T>(work: () => Promise<T>): Promise<T | undefined> {
  try {
    return await within(PATIENCE, deletion.then(work));
  } catch {
    return undefined;
  }
}

export function savedBytes(url: string): Promise<Uint8Array | undefined> {
  return attempt(async (): Promise<Uint8Array | undefined> => {
    const saved = await caches.match(KEY, { cacheName: CACHE });
    return saved?.headers.get("source") === sourceOf(url) ? new Uint8Array(await saved.arrayBuffer()) : undefined;
  });
}

export function saveBytes(url: string, bytes: Uint8Array<ArrayBuffer>): Promise<void> {
  return attempt(async (): Promise<void> => {
    await (await caches.open(CACHE)).put(KEY, new Response(bytes, { headers: { source: sourceOf(url) } }));
  });
}

export function deleteSavedBytes(): void {
  // It fails where there is no Cache Storage.
  deletion = deletion.then(() => caches.delete(CACHE)).catch(() => {});
}
