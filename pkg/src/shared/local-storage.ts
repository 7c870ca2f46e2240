// localStorage, where there is one. Workers have none, and a browser may refuse it.
import { safely } from "./errors.js";

// Node prints a warning when its localStorage is read.
export const withStorage = <T>(use: (storage: Storage) => T): T | undefined =>
  safely(() => globalThis.document && use(localStorage));

export const itemsWith = (prefix: string): string[] =>
  (withStorage(Object.keys) ?? []).filter((key) => key.startsWith(prefix));

export const removeItem = (key: string): void => withStorage((storage) => storage.removeItem(key));
