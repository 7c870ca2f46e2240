// dist/site-inline.js: `pocket-broker/site` with the embedded wasm, and without `import.meta`.
import { start } from "../site/start.js";
import type { OfflineSiteOptions } from "../types/site.js";

export const offlineSite = (options: OfflineSiteOptions): void => start(options, "module");
