// dist/fetch.js: for webpack, Next.js and pages without a bundler. Bundlers recognize exactly these forms. The paths are relative to dist/.
import type { OfflineFetch } from "../types/fetch.js";
import { create, lazyEngine } from "./fetch-core.js";

export { isQueued, SignInRequired } from "./fetch-core.js";

const spare = (suffix: string): string => new URL("./fetch-spare.js", import.meta.url).href + suffix;

const open = /* @__PURE__ */ lazyEngine({
  importChunk: () => import("./fetch-engine.js"),
  importSpare: (suffix) => import(/* @vite-ignore */ /* webpackIgnore: true */ spare(suffix)),
  wasm: () => new URL("../wasm/pocket_broker_bg.wasm", import.meta.url),
});

export const createOfflineFetch = (name: string, options: unknown): OfflineFetch => create(name, options, open);
