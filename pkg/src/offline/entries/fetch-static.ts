// dist/fetch-static.js and dist/fetch-inline.js: for bundlers that do not copy the spare script. Without that, a failed `import()`
// would need a reload, so these import the engine's script at once.
import type { OpenEngine } from "../fetch/host.js";
import { init } from "../../broker/index.js";
import type { OfflineFetch } from "../types/fetch.js";
import { create } from "./fetch-core.js";
import { openEngine } from "./fetch-engine.js";

export { isQueued, SignInRequired } from "./fetch-core.js";

/** The main entry's `init` knows where the wasm is. */
const open: OpenEngine = (host) => openEngine(host, () => init(host.settings.wasm));

export const createOfflineFetch = (name: string, options: unknown): OfflineFetch => create(name, options, open);
