/**
 * The package as a classic script, for `<script src>` and `importScripts`. It defines the global `PocketBroker`, with the exports of
 * `pocket-broker`, `pocket-broker/fetch`, `pocket-broker/forms`, `pocket-broker/http`, `pocket-broker/outbox`, `pocket-broker/service-worker` and
 * `pocket-broker/site`. In a page, it also defines `<pocket-unsent>`.
 *
 * A page that loads it as `…/dist/classic.js` finds the .wasm file in the package. Otherwise the file is expected beside the page or the
 * worker's own script, unless `init` or `openBroker` is given its URL. In a bundle, `import "pocket-broker/classic"` defines the same
 * global, with the wasm embedded.
 *
 * @packageDocumentation
 */
import * as api from "./api.js";
import type * as site from "../offline/site/site.js";
import { start } from "../offline/site/start.js";
import type { OfflineSiteOptions } from "../offline/types/site.js";
import { defineElement } from "../offline/unsent/element.js";
import { wasmIsAt } from "../broker/wasm/load.js";

declare global {
  /** What `pocket-broker/classic` defines. */
  var PocketBroker: typeof api & typeof site;
}

// Its class is not exported, because a worker's types have no HTMLElement.
defineElement();

// Only a page tells a script its own URL, and only during the script's first run.
const script = typeof HTMLScriptElement === "undefined" ? undefined : (document.currentScript as HTMLScriptElement | null)?.src;

const wasmBeside = (file: string): URL => script?.includes("/dist/classic.js")
  ? new URL("../wasm/pocket_broker_bg.wasm", script)
  : new URL("pocket_broker_bg.wasm", file);

wasmIsAt(() => wasmBeside(globalThis.location.href));

/** Outside the package's layout, it expects the .wasm file beside this script. */
function offlineSite(options: OfflineSiteOptions): void {
  start(options, "classic", () => wasmBeside(script || location.origin));
}

globalThis.PocketBroker = { ...api, offlineSite };
