// Plain copies of reactive data, which structuredClone refuses. The entry `pocket-broker/outbox` has this file too, so it is kept small.
import { BrokerError, invalid } from "../errors.js";
import { tagOf } from "../tag.js";

/** The property by which Vue marks a ref. */
export const VUE_REF = "__v_isRef";

/** The most objects inside one another in a body. A Chromium worker reads a record of about 1 300 levels as null, and devalue recurses too. */
export const DEEPEST = 1_000;

/**
 * Whether it is an instance whose clone would be `{}` although it has state. Private fields show only in the source of a class. A compiler may
 * have replaced them, so getters and `toJSON` count too.
 */
export function hidesState(value: object): boolean {
  if (Object.keys(value).length > 0) return false;
  // The last prototype is `Object.prototype`, of any realm.
  for (let own = Object.getPrototypeOf(value); own && Object.getPrototypeOf(own); own = Object.getPrototypeOf(own)) {
    const hasGetter = Object.values(Object.getOwnPropertyDescriptors(own)).some(({ get }) => get);
    if (hasGetter || own.toJSON || /\.#/.test(own.constructor)) return true;
  }
  return false;
}

/**
 * Copies objects, arrays, Maps and Sets through their public interface, so that a proxy gives the data behind it. The result is for structuredClone,
 * and shares all other values with the original. Throws InvalidArgument for a Vue ref, whose clone would hold Vue's internals, and for a mock Blob.
 * Throws NotCloneable if a part `hidesState`, and a RangeError beyond `DEEPEST`. It calls itself directly, because two frames per level overflow the stack of a worker.
 * @param name What that error calls the value.
 * @param copies What takes the place of each object.
 */
// biome-ignore lint/suspicious/noExplicitAny: the tag tells the type
export function snapshot(value: any, name: string, copies = new Map<unknown, unknown>(), depth = 1): unknown {
  const tag = tagOf(value);
  if (copies.has(value)) return copies.get(value);
  if (depth > DEEPEST && Object(value) === value) throw new RangeError(`it has more than ${DEEPEST} levels`);
  // The clone of jsdom's or happy-dom's Blob has no bytes.
  if (value instanceof Blob && !(structuredClone(value) instanceof Blob))
    throw invalid(name, "has a mock Blob: pass its `.arrayBuffer()`");
  // A proxy of a Date has the tag Object, and its copy would be empty.
  if (!/^(Object|Array|Map|Set)$/.test(tag) || value instanceof Date) {
    if (typeof value !== "object" || value === null || ArrayBuffer.isView(value) || "nodeType" in value) return value;
    // It is not copied, but its parts count for the depth: an Error's cause, or the fields of a class with a tag of its own.
    copies.set(value, value);
    for (const part of tag === "Error" ? [value.cause] : Object.values(value)) snapshot(part, name, copies, depth + 1);
    return value;
  }
  if (value[VUE_REF] && "value" in value) throw invalid(name, "has a Vue ref: pass its `.value`");
  if (tag === "Object" && hidesState(value))
    throw new BrokerError("NotCloneable", `\`${name}\` has an instance with only private fields: pass plain data.`);
  // Without a prototype, `__proto__` is a key like any other.
  // biome-ignore lint/suspicious/noExplicitAny: the same
  const copy: any =
    tag === "Map" ? new Map() : tag === "Set" ? new Set() : tag === "Array" ? Array(value.length) : { __proto__: null };
  copies.set(value, copy);
  if (tag === "Map")
    for (const [key, item] of value)
      copy.set(snapshot(key, name, copies, depth + 1), snapshot(item, name, copies, depth + 1));
  else if (tag === "Set") for (const item of value) copy.add(snapshot(item, name, copies, depth + 1));
  else for (const [key, item] of Object.entries(value)) copy[key] = snapshot(item, name, copies, depth + 1);
  return copy;
}
