// Cheap copies of stored values, for results that the application gets more than once.

/** Copies plain objects, arrays and dates. Other objects are shared, since they may hold the bytes of a photo. */
export function copied<T>(value: T): T {
  return copy(value, undefined) as T;
}

function copy(value: unknown, copies: Map<unknown, unknown> | undefined): unknown {
  if (typeof value !== "object" || value === null) return value;
  if (copies?.has(value)) return copies.get(value);
  if (value instanceof Date) return new Date(value);
  if (!Array.isArray(value) && Object.getPrototypeOf(value) !== Object.prototype) return value;
  const own = (Array.isArray(value) ? Object.assign(Array(value.length), value) : { ...value }) as Record<string, unknown>;
  let known = copies?.set(value, own);
  for (const key of Object.keys(own)) {
    if (typeof own[key] !== "object") continue;
    known ??= new Map([[value, own]]);
    own[key] = copy(own[key], known);
  }
  return own;
}
