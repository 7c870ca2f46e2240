// dist/fetch-engine.js, which imports shared.js, and dist/fetch-spare.js, which contains it.
export { openEngine } from "../fetch/engine/open.js";
export { VERSION } from "../util/version.js";
