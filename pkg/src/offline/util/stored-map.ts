// A small map in localStorage. It stays empty where the browser refuses that.
import { withStorage } from "../../shared/local-storage.js";

export const readMap = <T>(key: string): Map<string, T> =>
  withStorage((storage) => new Map<string, T>(JSON.parse(storage[key]))) ?? new Map();

/** Keeps the `most` entries that were added last. */
export function writeMap(key: string, map: Iterable<[string, unknown]>, most: number): void {
  withStorage((storage) => storage.setItem(key, JSON.stringify([...map].slice(-most))));
}
