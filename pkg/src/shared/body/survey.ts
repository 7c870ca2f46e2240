import { VUE_REF } from "./snapshot.js";
import { tagOf } from "../tag.js";

/** What a look through a cloned body tells. */
export interface Survey {
  /** Bytes, roughly: what the text, the numbers, the buffers and the blobs of it take. */
  size: number;
  /** The part of `size` that is in Blobs. */
  blobSize: number;
  /** Bytes beyond `size` that a clone may take in memory: engines allocate the holes of a sparse array. */
  sparse: number;
  /** How many objects are inside one another, on the path that structuredClone takes. */
  depth: number;
  /** The Blobs and Files in it, each once. */
  blobs: Blob[] | undefined;
  /** Holds something that structuredClone passes and IndexedDB refuses. */
  refused: boolean;
  /** Holds what may be the wrong clone of a reactive value: a Vue ref's internals, or the empty Map or Set that an Immer draft gives. */
  mayBeReactive?: true;
  /** Holds an object without properties, which may be all that is left of an instance with private fields. */
  hasEmptyObject?: true;
}

/** What structuredClone passes, in one browser or another, and IndexedDB refuses. */
export const REFUSED: ReadonlySet<string> = new Set([
  "WebAssembly.Module", "SharedArrayBuffer", "FormData", "VideoFrame", "AudioData", "EncodedVideoChunk", "EncodedAudioChunk", "RTCEncodedVideoFrame", "RTCEncodedAudioFrame",
]);

/** How many holes of an array are looked at one by one. */
const HOLES = 1024;

/** Looks through cloned bodies, each object once. */
export class Surveyor {
  /** Which body each object was met in. */
  readonly #owners = new Map<object, number>();
  /** The objects to look at, last first. null ends a level. */
  readonly #left: (object | null)[] = [];
  /** The objects directly inside the current one. */
  readonly #inside: object[] = [];
  #body = 0;
  #found: Survey = { size: 0, blobSize: 0, sparse: 0, depth: 0, blobs: undefined, refused: false };
  /** Whether two of the bodies have an object in common. */
  shares = false;
  readonly #limit: number;

  /** It stops looking at a body that is larger than `limit` bytes. */
  constructor(limit = Infinity) {
    this.#limit = limit;
  }

  /** Looks through the next body. */
  look(body: unknown): Survey {
    this.#body += 1;
    const found: Survey = this.#found = { size: 0, blobSize: 0, sparse: 0, depth: 0, blobs: undefined, refused: false };
    this.#see(body);
    let depth = 0;
    for (let value = this.#next(); value !== undefined; value = this.#next()) {
      if (value === null) depth -= 1;
      if (value === null || found.size > this.#limit || !this.#isNew(value)) continue;
      depth += 1;
      found.depth = Math.max(found.depth, depth);
      this.#left.push(null);
      found.size += 8;
      const prototype: unknown = Object.getPrototypeOf(value);
      if (prototype === Object.prototype) this.#keys(value);
      else if (prototype === Array.prototype) this.#items(value as unknown[]);
      else if (prototype !== Date.prototype) this.#special(value);
    }
    return found;
  }

  #see(value: unknown): void {
    if (this.#found.size > this.#limit) return;
    if (typeof value !== "object" || value === null) this.#found.size += sizeOf(value);
    else this.#inside.push(value);
  }

  /** Depth first and in order, as structuredClone goes: the depth of a shared object is that of its first place. */
  #next(): object | null | undefined {
    while (this.#inside.length > 0) this.#left.push(this.#inside.pop() as object);
    return this.#left.pop();
  }

  #isNew(value: object): boolean {
    const owner = this.#owners.get(value);
    if (owner === undefined) this.#owners.set(value, this.#body);
    else if (owner !== this.#body) this.shares = true;
    return owner === undefined;
  }

  #keys(value: object): void {
    const keys = Object.keys(value);
    if (keys.length === 0) this.#found.hasEmptyObject = true;
    for (const key of keys) {
      this.#found.size += 2 * key.length;
      if (key === VUE_REF) this.#found.mayBeReactive = true;
      this.#see((value as Record<string, unknown>)[key]);
    }
  }

  /** An array's items: by index, unless it is mostly holes. */
  #items(list: unknown[]): void {
    let holes = 0;
    for (let index = 0; index < list.length; index++) {
      const value = list[index];
      if (value === undefined && !(index in list) && ++holes > HOLES) {
        this.#found.sparse += 8 * (list.length - index);
        for (const key of Object.keys(list)) if (!(Number(key) < index)) this.#see((list as unknown as Record<string, unknown>)[key]);
        return;
      }
      this.#see(value);
    }
    // Named properties come after the items.
    const all = Object.values(list);
    for (let index = list.length - holes; index < all.length; index++) this.#see(all[index]);
  }

  #special(value: object): void {
    if (ArrayBuffer.isView(value)) {
      // Its buffer is not a level of its own.
      if (!this.#isNew(value.buffer)) return;
      this.#found.size += 8;
      return this.#special(value.buffer);
    }
    const found = this.#found;
    const tag = tagOf(value);
    if ((tag === "Map" || tag === "Set") && (value as Set<unknown>).size === 0) found.mayBeReactive = true;
    switch (tag) {
      case "Array": return this.#items(value as unknown[]);
      case "Date": case "Boolean": case "Number": return;
      case "ArrayBuffer": found.size += (value as ArrayBuffer).byteLength; return;
      case "Map":
        for (const [key, item] of value as Map<unknown, unknown>) {
          this.#see(key);
          this.#see(item);
        }
        return;
      case "Set": return (value as Set<unknown>).forEach((item) => this.#see(item));
      case "Blob": case "File":
        found.size += (value as Blob).size;
        found.blobSize += (value as Blob).size;
        (found.blobs ??= []).push(value as Blob);
        return;
      case "ImageData": return this.#see((value as ImageData).data);
      case "RegExp": case "String": found.size += 2 * String(value).length; return;
      case "Error": found.size += 2 * `${(value as Error).message}${(value as Error).stack ?? ""}`.length; this.#see((value as Error).cause); return;
      default:
        if (REFUSED.has(tag)) found.refused = true;
        else this.#keys(value);
    }
  }
}

function sizeOf(value: unknown): number {
  switch (typeof value) {
    case "string": return 2 * value.length;
    case "bigint": return Math.max(16, value.toString(16).length >> 1);
    case "number": return 8;
    default: return 4;
  }
}
