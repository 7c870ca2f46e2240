// dist/vite.js: like file.ts, but without `import.meta`. vite-plugin-pwa registers its bundle as a classic worker, where that is a syntax error.
import url from "../wasm/pocket_broker_bg.wasm?url";
import withWasm, { deleteBroker as remove, init as load, openBroker as open } from "./shared.js";

export * from "./shared.js";

/** The URL may lack an origin, and a CDN may serve the scripts. Without `import.meta`, only a stack trace names this script's origin. */
function wasm(): string | URL {
  // The first URL is this script's, whatever its scheme. Later ones are its callers'.
  const origin = new Error().stack?.match(/[\w-]+:\/\/[^/\s]*/)?.[0];
  return origin?.startsWith("http") ? new URL(url, origin) : url;
}

export const init = /* @__PURE__ */ withWasm(load, wasm);
export const openBroker = /* @__PURE__ */ withWasm(open, wasm);
export const deleteBroker = /* @__PURE__ */ withWasm(remove, wasm);
