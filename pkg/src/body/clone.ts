// Takes the copy of a body that is stored or encoded.
import { isOwn } from "../util/errors.js";
import { snapshot } from "../util/snapshot.js";
import { cloneAroundBlobs, hasEmulatedBlobs } from "./emulated-blobs.js";
import { type Survey, Surveyor } from "./survey.js";
import { cloneFailure } from "./uncloneable.js";

/** A structured clone of a body, with plain data in place of reactive proxies. `name` is what errors call the body. Errors: NotCloneable, InvalidArgument. */
export function cloneBody(body: unknown, name: string): { value: unknown; survey: Survey } {
  const surveyed = (value: unknown): { value: unknown; survey: Survey } => ({ value, survey: new Surveyor().look(value) });
  if (Object(body) !== body && typeof body !== "symbol") return surveyed(body);
  let data = body;
  try {
    const withBlobs = hasEmulatedBlobs() ? cloneAroundBlobs(body, name) : undefined;
    if (withBlobs !== undefined) return surveyed(withBlobs);
    // Most bodies need no snapshot, which would cost a second pass.
    try {
      const clone = surveyed(structuredClone(body));
      if (!clone.survey.mayBeReactive) return clone;
    } catch (thrown) {
      if ((thrown as Error | null)?.name !== "DataCloneError") throw thrown;
    }
    data = snapshot(body, name);
    return surveyed(structuredClone(data));
  } catch (thrown) {
    throw isOwn(thrown) && thrown.details["argument"] === name ? thrown : cloneFailure(data, name, thrown);
  }
}
