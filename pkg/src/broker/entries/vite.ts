// dist/vite.js: like file.ts, but without `import.meta`. vite-plugin-pwa registers its bundle as a classic worker, where that is a syntax error.
import url from "../wasm/pocket_broker_bg.wasm?url";
import { assetUrl } from "../../shared/asset-url.js";
import withWasm, { deleteBroker as remove, init as load, openBroker as open } from "./shared.js";

export * from "./shared.js";

const wasm = (): string | URL => assetUrl(url);

export const init = /* @__PURE__ */ withWasm(load, wasm);
export const openBroker = /* @__PURE__ */ withWasm(open, wasm);
export const deleteBroker = /* @__PURE__ */ withWasm(remove, wasm);
