// dist/fetch-vite.js: like fetch-lazy.ts, but it leaves no `import.meta` in the build, for the reason in vite.ts.
import type { OfflineFetch } from "../types/fetch.js";
import wasm from "../wasm/pocket_broker_bg.wasm?url";
import { assetUrl } from "../../shared/asset-url.js";
import { create, lazyEngine } from "./fetch-core.js";
import spare from "./fetch-spare.js?url";

export { isQueued, SignInRequired } from "./fetch-core.js";

interface ViteMeta extends ImportMeta {
  env: { MODE: string };
}

const open = /* @__PURE__ */ lazyEngine({
  // Vite 8 wraps the import of a plain string in its preload helper, which uses `import.meta`.
  // MODE is never empty, but is folded away only after that step. If a build does not fold it, the spare loads instead.
  importChunk: () => import((import.meta as ViteMeta).env.MODE && "./fetch-engine.js"),
  importSpare: (suffix) => import(/* @vite-ignore */ spare + suffix),
  wasm: () => assetUrl(wasm),
});

export const createOfflineFetch = (name: string, options: unknown): OfflineFetch => create(name, options, open);
