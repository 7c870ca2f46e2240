// dist/fetch-vite.js: like fetch-lazy.ts, but without `import.meta`, for the reason in vite.ts.
import type { OfflineFetch } from "../types/fetch.js";
import wasm from "../wasm/pocket_broker_bg.wasm?url";
import { assetUrl } from "./asset-url.js";
import { create, lazyEngine } from "./fetch-core.js";
import spare from "./fetch-spare.js?url";

export { isQueued } from "./fetch-core.js";

const open = /* @__PURE__ */ lazyEngine({
  importChunk: () => import("./fetch-engine.js"),
  importSpare: (suffix) => import(/* @vite-ignore */ spare + suffix),
  wasm: () => assetUrl(wasm),
});

export const createOfflineFetch = (name: string, options: unknown): OfflineFetch => create(name, options, open);
