// dist/fetch-engine.js, which imports shared.js, and dist/fetch-spare.js, which contains it.
// The spare is loaded if the first fails, because browsers do not repeat a failed `import()`.
export { openEngine } from "../fetch/engine/open.js";
export { VERSION } from "../util/version.js";
