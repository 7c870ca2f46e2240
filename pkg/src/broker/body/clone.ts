// Takes the copy of a body that is stored or encoded.
import { isChromium } from "../../shared/chromium.js";
import { isOwn } from "../../shared/errors.js";
import { DEEPEST, snapshot } from "../../shared/body/snapshot.js";
import { tagOf } from "../../shared/tag.js";
import { cloneAroundBlobs, hasEmulatedBlobs } from "./emulated-blobs.js";
import { type Survey, Surveyor } from "../../shared/body/survey.js";
import { cloneFailure, refuseHiddenState, tooDeep } from "./uncloneable.js";

/** Throws where structuredClone gives null, as Chromium's does when it runs out of stack while it builds the copy. */
export function cloneObject(value: unknown): unknown {
  const clone: unknown = structuredClone(value);
  if (clone === null) throw new RangeError("structuredClone could not build the copy");
  return clone;
}

/**
 * Whether structuredClone could run for ever, on getters that make new objects. Chromium's soon runs out of stack, but Firefox's uses none.
 * Such a value needs a snapshot, which stops at `DEEPEST`.
 */
export const mayBeEndless = (value: unknown): boolean => !isChromium() && hasGetterOrDepth(value, new Set(), 1);

/** Runs no getter, so that each is still read once. */
function hasGetterOrDepth(value: unknown, seen: Set<object>, depth: number): boolean {
  if (typeof value !== "object" || value === null || seen.has(value) || ArrayBuffer.isView(value)) return false;
  if (depth > DEEPEST) return true;
  seen.add(value);
  const tag = tagOf(value);
  if (tag === "Map" || tag === "Set") {
    for (const [key, item] of (value as Map<unknown, unknown>).entries())
      if (hasGetterOrDepth(key, seen, depth + 1) || hasGetterOrDepth(item, seen, depth + 1)) return true;
    return false;
  }
  for (const key of tag === "Error" ? ["cause"] : Object.keys(value)) {
    const property = Object.getOwnPropertyDescriptor(value, key);
    if (property?.get !== undefined || hasGetterOrDepth(property?.value, seen, depth + 1)) return true;
  }
  return false;
}

/** A structured clone of a body, with plain data in place of reactive proxies. `name` is what errors call the body. Errors: NotCloneable, InvalidArgument. */
export function cloneBody(body: unknown, name: string): { value: unknown; survey: Survey } {
  const clone = cloneAnyDepth(body, name);
  if (clone.survey.depth > DEEPEST) throw tooDeep(name, clone.survey.depth);
  if (clone.survey.hasEmptyObject) refuseHiddenState(body, name);
  return clone;
}

function cloneAnyDepth(body: unknown, name: string): { value: unknown; survey: Survey } {
  const surveyed = (value: unknown): { value: unknown; survey: Survey } => ({
    value,
    survey: new Surveyor().look(value),
  });
  if (Object(body) !== body && typeof body !== "symbol") return surveyed(body);
  let data = body;
  try {
    const withBlobs = hasEmulatedBlobs() ? cloneAroundBlobs(body, name) : undefined;
    if (withBlobs !== undefined) return surveyed(withBlobs);
    // Most bodies need no snapshot, which would cost a second pass.
    try {
      const clone = mayBeEndless(body) ? undefined : surveyed(cloneObject(body));
      if (clone !== undefined && !clone.survey.mayBeReactive) return clone;
    } catch (thrown) {
      if ((thrown as Error | null)?.name !== "DataCloneError") throw thrown;
    }
    data = snapshot(body, name);
    return surveyed(cloneObject(data));
  } catch (thrown) {
    throw isOwn(thrown) && thrown.details["argument"] === name ? thrown : cloneFailure(data, name, thrown);
  }
}
