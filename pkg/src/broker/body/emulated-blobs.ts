// Blobs in unit tests. structuredClone drops the bytes of jsdom's and happy-dom's Blobs.
import { safely } from "../../shared/errors.js";
import { snapshot } from "../../shared/body/snapshot.js";
import { tagOf } from "../../shared/tag.js";
import { replaceAll } from "./blobs.js";
import { placesToLimit, root } from "../../shared/body/walk.js";

let areEmulated: boolean | undefined;

/** Whether Blobs must be kept away from structuredClone, and so from the store. */
export function hasEmulatedBlobs(): boolean {
  areEmulated ??=
    safely(() => structuredClone(new File([], "a")).name !== "a" || tagOf(new Blob()) !== "Blob") ?? false;
  return areEmulated;
}

/** A clone that shares the body's Blobs, which cannot change. undefined if the body has none. */
export function cloneAroundBlobs(body: unknown, name: string): unknown {
  const blobs = [...placesToLimit(root(body, name))].map(({ value }) => value).filter((value) => value instanceof Blob);
  if (blobs.length === 0) return undefined;
  const placeholders = blobs.map(() => ({}));
  const data = snapshot(body, name, new Map(blobs.map((blob, index) => [blob, placeholders[index]])));
  const [clone, cloned] = structuredClone([data, placeholders] as const);
  return replaceAll(clone, new Map(blobs.map((blob, index) => [cloned[index], tagged(blob)])));
}

/** happy-dom's Blob lacks the tag by which the rest of the package knows one. */
function tagged(blob: Blob): Blob {
  return tagOf(blob) === "Object"
    ? Object.create(blob, { [Symbol.toStringTag]: { value: blob instanceof File ? "File" : "Blob" } })
    : blob;
}
