// Copies of stored values, for results that the application gets more than once. structuredClone would be several times slower, and would
// strip the classes that a codec has restored.
import { safely } from "../../shared/errors.js";
import { tagOf } from "../../shared/tag.js";

type Copies = Map<unknown, unknown>;

/** From these sizes on, a buffer or an array costs more to copy than to define an accessor for. */
const LARGE_BYTES = 4_096;
const LARGE_ITEMS = 256;

/** Only Blobs, which can't change, and instances of the application's classes are shared. `value` must never change: see `copyAt`. */
export function copied<T>(value: T): T {
  return copy(value, undefined) as T;
}

/** Replaces a property by its copy. A large value is copied when it is first read, so a list does not pay for photos that it never shows. */
export function copyAt<T>(owner: T, key: keyof T, copies?: Copies): T {
  let value: unknown = owner[key];
  if (!isLarge(value)) {
    owner[key] = copy(value, copies) as T[keyof T];
    return owner;
  }
  let isOwn = false;
  const set = (own: unknown): unknown => {
    [value, isOwn] = [own, true];
    return own;
  };
  return Object.defineProperty(owner, key, { get: () => (isOwn ? value : set(copy(value, copies))), set });
}

function isLarge(value: unknown): boolean {
  if (Array.isArray(value)) return value.length >= LARGE_ITEMS;
  const buffer = ArrayBuffer.isView(value) ? value.buffer : value;
  return tagOf(buffer) === "ArrayBuffer" && (buffer as ArrayBuffer).byteLength >= LARGE_BYTES;
}

/** `copies` has the objects met so far, because a value may contain one twice, or itself. A flat value needs none. */
function copy(value: unknown, copies: Copies | undefined): unknown {
  if (typeof value !== "object" || value === null) return value;
  if (copies?.has(value)) return copies.get(value);
  const prototype: unknown = Object.getPrototypeOf(value);
  const isPlain = prototype !== null && Object.getPrototypeOf(prototype) === null;
  if (!isPlain && !Array.isArray(value)) return copyOther(value, copies ?? new Map());
  const own = (Array.isArray(value) ? Object.assign(Array(value.length), value) : { ...value }) as Record<
    string,
    unknown
  >;
  let known = copies?.set(value, own);
  for (const key of Object.keys(own)) {
    if (typeof own[key] !== "object" || own[key] === null) continue;
    known ??= new Map([[value, own]]);
    copyAt(own, key, known);
  }
  return own;
}

function copyOther(value: object, copies: Copies): unknown {
  const noted = <T>(own: T): T => {
    copies.set(value, own);
    return own;
  };
  switch (tagOf(value)) {
    case "Date":
      return noted(new Date(value as Date));
    case "ArrayBuffer":
      return noted((value as ArrayBuffer).slice(0));
    case "Map": {
      const map = noted(new Map<unknown, unknown>());
      for (const [key, item] of value as Map<unknown, unknown>) map.set(copy(key, copies), copy(item, copies));
      return map;
    }
    case "Set": {
      const set = noted(new Set<unknown>());
      for (const item of value as Set<unknown>) set.add(copy(item, copies));
      return set;
    }
    case "Blob":
    case "File":
    case "Object":
      return value;
    default: {
      const clone = safely(() => structuredClone(value));
      return noted(clone?.constructor.name === value.constructor.name ? clone : value);
    }
  }
}
