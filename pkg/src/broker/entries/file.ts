// dist/index.js: the API with the wasm as a separate file.
import withWasm, { deleteBroker as remove, init as load, openBroker as open } from "./shared.js";

export * from "./shared.js";

// Bundlers recognize exactly this form. The path is relative to dist/.
const wasm = (): URL => new URL("../wasm/pocket_broker_bg.wasm", import.meta.url);

export const init = /* @__PURE__ */ withWasm(load, wasm);
export const openBroker = /* @__PURE__ */ withWasm(open, wasm);
export const deleteBroker = /* @__PURE__ */ withWasm(remove, wasm);
