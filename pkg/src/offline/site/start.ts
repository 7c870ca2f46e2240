// What `offlineSite` does in the module entry and in the classic script.
import { checked } from "../../broker/add-on.js";
import { isServiceWorker } from "../http/own-attempts.js";
import { safely } from "../../shared/errors.js";
import { startPage } from "./page.js";
import { readSiteSettings } from "./settings.js";
import { startWorker } from "./worker.js";

/** `findWasm` is called only in a page, because a worker does not know the URLs of the scripts that it imports. The embedded wasm needs none. */
export function start(options: unknown, type: WorkerType, findWasm?: () => URL): void {
  const settings = checked(() => readSiteSettings(options));
  if (isServiceWorker()) startWorker(settings);
  else if (globalThis.document)
    startPage({ ...settings, wasm: settings.wasm ?? safely(() => findWasm?.().href) }, type);
}
