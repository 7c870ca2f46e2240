// A body on its way in: cloned at the call, measured, and checked for what the store would refuse.
import { AS_IS, ENCODED, packBlobs, WITH_BYTES } from "../body/blobs.js";
import { cloneBody, cloneObject, mayBeEndless } from "../body/clone.js";
import { hasEmulatedBlobs } from "../body/emulated-blobs.js";
import { withOwnBytes } from "../body/files.js";
import { NO_LIMITS, type Size, sizeError } from "../body/limits.js";
import type { Core } from "./core.js";
import { isChromium } from "../../shared/chromium.js";
import { isOwn } from "../../shared/errors.js";
import { DEEPEST } from "../../shared/body/snapshot.js";
import { SystemMessage } from "../types/messages.js";
import { Surveyor, type Survey } from "../../shared/body/survey.js";
import { refuseHiddenState, storeFailure, tooDeep } from "../body/uncloneable.js";
import type { Headers } from "../wasm/raw.js";

export interface Body extends Size {
  value: unknown;
  packing: number;
  /** Present when the body is not ready yet: it is being encoded, or its blobs are being read. Rejects when that fails. */
  ready?: Promise<void>;
}

/** Clones and measures a body. `name` is what errors call it. */
export function takeBody(core: Core, body: unknown, name: string): Body {
  const { value, survey } = cloneBody(body, name);
  return surveyed(core, value, survey, () => name);
}

/** Throws MessageTooLarge if a body and its headers exceed a limit. `name` is what errors call the body. */
export function checkSize(core: Core, body: Size, headers: Headers | undefined, name: () => string): void {
  const error = sizeError(core.limits, body, headers, name);
  if (error !== undefined) throw error;
}

/** Measures a body that is already a clone, because it was read from storage. */
export function takeClone(core: Core, body: unknown): Body {
  const survey = new Surveyor().look(body);
  if (survey.depth > DEEPEST) throw tooDeep("body", survey.depth);
  return surveyed(core, body, survey, () => "body");
}

/** The same without the limits of size and depth, for the error queue. */
export function takeUnlimited(core: Core, body: unknown): Body {
  return surveyed({ ...core, limits: NO_LIMITS, keepsFiles: true }, body, new Surveyor().look(body), () => "body");
}

/** The same as `takeBody` for a message from outside. The rules read an Error's code and description, so these two bypass the codec, and nothing else does. */
export function takeIncoming(core: Core, messageType: unknown, body: unknown): Body {
  if (core.codec === undefined || messageType !== SystemMessage.Error) return takeBody(core, body, "body");
  const { code, description } = Object(body) as Record<string, unknown>;
  return takeBody({ ...core, codec: undefined }, { code, description }, "body");
}

/** Clones and measures bodies: together, which costs a fraction of one by one. */
export function takeBodies(core: Core, bodies: readonly unknown[], name: (index: number) => string): Body[] {
  const oneByOne = (): Body[] => bodies.map((body, index) => takeBody(core, body, name(index)));
  if (hasEmulatedBlobs()) return oneByOne();
  let values: unknown[];
  try {
    if (mayBeEndless(bodies)) return oneByOne();
    values = cloneObject(bodies) as unknown[];
  } catch {
    return oneByOne(); // which says whose fault it is
  }
  const surveyor = new Surveyor();
  const surveys = values.map((value) => surveyor.look(value));
  // What two of them have in common would be one object to whoever receives both.
  if (surveyor.shares || surveys.some(({ mayBeReactive, depth }) => mayBeReactive || depth > DEEPEST)) return oneByOne();
  for (const [index, { hasEmptyObject }] of surveys.entries()) if (hasEmptyObject) refuseHiddenState(bodies[index], name(index));
  return values.map((value, index) => surveyed(core, value, surveys[index] as Survey, () => name(index)));
}

function surveyed(core: Core, value: unknown, { size, blobSize, blobs, refused }: Survey, name: () => string): Body {
  if (value === undefined) return { value, packing: AS_IS, size: 0, blobSize: 0 };
  if (refused) {
    const failure = storeFailure(value, name());
    if (failure !== undefined) throw failure;
  }
  const taken: Body = { value, packing: AS_IS, size, blobSize };
  checkSize(core, taken, undefined, name);
  if (core.codec !== undefined) {
    // The size stays that of the plain body, so that limits are the same with any codec.
    taken.ready = core.codec.encode(value, name()).then((bytes) => { Object.assign(taken, { value: bytes, packing: ENCODED }); });
  } else if (blobs !== undefined && (core.storesBlobs !== true || copiesFiles(core))) {
    taken.ready = settleBlobs(core, taken, blobs, name());
  }
  // Nobody waits for it if the call is refused for another reason.
  taken.ready?.catch(() => {});
  return taken;
}

async function settleBlobs(core: Core, taken: Body, blobs: readonly Blob[], name: string): Promise<void> {
  core.storesBlobs ??= !hasEmulatedBlobs() && await core.raw.canStoreBlobs();
  if (!core.storesBlobs) Object.assign(taken, { value: await packBlobs(taken.value, blobs, name), packing: WITH_BYTES });
  else if (copiesFiles(core)) taken.value = await withOwnBytes(taken.value, blobs, name);
}

const copiesFiles = (core: Core): boolean => isChromium() && !core.keepsFiles;

/** Bodies as columns: values, packings (undefined when all are 0) and sizes. */
export function columnsOf(bodies: readonly Body[]): [unknown[], Uint32Array | undefined, Float64Array] {
  const packings = bodies.some(({ packing }) => packing !== 0) ? Uint32Array.from(bodies, ({ packing }) => packing) : undefined;
  return [bodies.map(({ value }) => value), packings, new Float64Array(bodies.map(({ size }) => size))];
}

/** The store's own refusal of a body says which part of it, where that can be told. */
export function namePart(error: unknown, bodies: readonly Body[], name: (index: number) => string): unknown {
  if (!isOwn(error) || error.code !== "NotCloneable" || error.details["path"] !== undefined) return error;
  for (const [index, body] of bodies.entries()) {
    const better = storeFailure(body.value, name(index), error);
    if (better !== undefined) return better;
  }
  return error;
}
