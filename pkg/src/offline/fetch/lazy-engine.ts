// Downloads the engine's script when it is first needed, which is usually when the network is down.
import { isServiceWorker } from "../http/own-attempts.js";
import { BrokerError } from "../../shared/errors.js";
import { VERSION } from "../util/version.js";
import { within } from "../../shared/waiting.js";
import type { Engine, OpenEngine } from "./host.js";
import { offlineHooksOf } from "../hooks.js";

/** Milliseconds after which another download may begin. `import()` shows no progress, so a late result is still used. */
const STALLED = 30_000;

interface Script {
  openEngine: OpenEngine;
  VERSION?: string;
}

export interface EngineFiles {
  /** The bundler's chunk, which shares its code with the application's other imports of the package. */
  importChunk(): Promise<Script>;
  /** A copy without imports, whose URL gets `suffix`. Browsers remember a failed import, so each try needs a new URL. */
  importSpare(suffix: string): Promise<Script>;
  wasm(): string | URL;
}

export function lazyEngine(files: EngineFiles): OpenEngine {
  let open: OpenEngine | undefined;
  let tries = 0;
  let downloads = 0;
  const download = async (): Promise<void> => {
    // A fragment keeps a cached file usable. A query gets past a stalled request, or half a file that the browser has cached.
    const separator = downloads > 0 || tries % 3 === 0 ? "?" : "#";
    const importing = tries === 0 ? files.importChunk() : files.importSpare(separator + tries);
    tries += 1;
    downloads += 1;
    const { openEngine } = await importing
      // Under a fixed URL, the browser may have cached another version's script.
      .then((script) => (script.VERSION === VERSION ? script : files.importSpare(`?${VERSION}-${tries}`)))
      .finally((): void => {
        downloads -= 1;
      });
    open ??= openEngine;
  };
  return async (host): Promise<Engine> => {
    open ??= offlineHooksOf(globalThis).openEngine;
    const cause: unknown = open ? undefined : await within(STALLED, download()).catch((error: unknown) => error);
    if (open) return open(host, host.settings.wasm ?? files.wasm());
    const text = isServiceWorker()
      ? "A service worker can't download the engine's script. Call handleSync, which includes it."
      : "The engine's script could not be downloaded.";
    throw new BrokerError("LoadFailed", text, { cause, retryable: true });
  };
}
