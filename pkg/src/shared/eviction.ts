// Asking the browser to keep the database, and noticing that it did not.
import { safely } from "./errors.js";
import { withStorage } from "./local-storage.js";

/**
 * Asks the browser not to evict this origin's data, and resolves with whether the data is now exempt. It never rejects: where the browser cannot
 * be asked, the answer is false. Firefox shows a prompt, so call it in response to a user action. Other browsers show none, and
 * the package asks them on its own. A worker cannot ask, and gets the current state.
 */
export async function persistStorage(): Promise<boolean> {
  try {
    const { storage } = navigator;
    return await (storage.persist ?? storage.persisted).call(storage);
  } catch {
    return false;
  }
}

/** Asks where that shows no prompt. `src/web/persistence.rs` does the same for the engine. */
export function persistSilently(): void {
  safely(() => /AppleWebKit/.test(globalThis.navigator?.userAgent) && navigator.storage.persist().catch(() => {}));
}

/** Notes a database's instance id in localStorage, or removes the note, and returns the previous id. */
export function swapInstanceId(name: string, instanceId?: string): string | null {
  const key = `pocket-broker:${name}`;
  const previous = withStorage((storage) => storage.getItem(key)) ?? null;
  withStorage((storage) => (instanceId === undefined ? storage.removeItem(key) : storage.setItem(key, instanceId)));
  return previous;
}
