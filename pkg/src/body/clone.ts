// Takes the copy of a body that is stored or encoded.
import { isOwn } from "../util/errors.js";
import { DEEPEST, snapshot } from "../util/snapshot.js";
import { cloneAroundBlobs, hasEmulatedBlobs } from "./emulated-blobs.js";
import { type Survey, Surveyor } from "./survey.js";
import { cloneFailure, refuseHiddenState, tooDeep } from "./uncloneable.js";

/** Throws where structuredClone gives null, as Chromium's does when it runs out of stack while it builds the copy. */
export function cloneObject(value: unknown): unknown {
  const clone: unknown = structuredClone(value);
  if (clone === null) throw new RangeError("structuredClone could not build the copy");
  return clone;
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
      const clone = surveyed(cloneObject(body));
      if (!clone.survey.mayBeReactive) return clone;
    } catch (thrown) {
      if ((thrown as Error | null)?.name !== "DataCloneError") throw thrown;
    }
    data = snapshot(body, name);
    return surveyed(cloneObject(data));
  } catch (thrown) {
    throw isOwn(thrown) && thrown.details["argument"] === name ? thrown : cloneFailure(data, name, thrown);
  }
}
