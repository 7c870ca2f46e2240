// dist/fetch-core.js: all of `pocket-broker/fetch` that a page needs before its first save. The other fetch-* files add where the engine is.
export { create } from "../fetch/create.js";
export { lazyEngine } from "../fetch/lazy-engine.js";
export { isQueued } from "../http/queued.js";
export { SignInRequired } from "../http/sign-in.js";
