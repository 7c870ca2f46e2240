/**
 * Makes the pages and forms of a server-rendered site work offline.
 *
 * @packageDocumentation
 */
import type { OfflineSiteOptions } from "../types/site.js";
import { start } from "./start.js";

export type { OfflineSiteOptions } from "../types/site.js";

/**
 * Call it once, at the top of a file that every page and the service worker load. In a page, it registers the worker and connects
 * each `<pocket-unsent>`. In the worker, it keeps copies of pages and queues the forms that can't be sent. Elsewhere it only checks its options.
 *
 * Errors: InvalidArgument.
 */
export function offlineSite(options: OfflineSiteOptions): void {
  // Bundlers recognise exactly this form. The path is relative to dist/.
  start(options, "module", () => new URL("../wasm/pocket_broker_bg.wasm", import.meta.url));
}
