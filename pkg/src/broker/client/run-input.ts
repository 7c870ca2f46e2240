// A start under a used id is a repeat only if it has the same input. The engine can't tell, because a codec may encode both.
import { isEqual } from "es-toolkit";
import { packBlobs, unpack } from "../body/blobs.js";
import { places, root } from "../../shared/body/walk.js";
import { invalid, isBrokerError, shown } from "../../shared/errors.js";
import { tagOf } from "../../shared/tag.js";
import type { Core } from "./core.js";

/** As the engine holds it. */
export interface StoredInput {
  readonly value: unknown;
  readonly packing: number;
}

/** Rejects with InvalidArgument if the two differ. */
export async function checkSameInput(core: Core, id: string, given: StoredInput, stored: StoredInput): Promise<void> {
  try {
    if (isEqual(await comparable(core, id, given), await comparable(core, id, stored))) return;
  } catch (error) {
    if (isBrokerError(error)) throw error;
    // A codec may decode to a value that can't be read.
    throw invalid("input", `can't be compared with that of the existing run "${id}": ${shown(error).message}`);
  }
  throw invalid("input", `differs from that of the existing run "${id}". Use a new id for other input`);
}

/** The decoded input, with bytes in the places of its Blobs. */
async function comparable(core: Core, id: string, { value, packing }: StoredInput): Promise<unknown> {
  // A copy, because this changes it, and a transaction may still have to store it.
  const row = { body: structuredClone(value), packing, messageId: `of the run "${id}"` };
  const decoded = (await core.codec?.row(row)) ?? row;
  const input = unpack(decoded.body, decoded.packing);
  const parts = [...places(root(input, "input"))].map((place) => place.value);
  const blobs = parts.filter((part): part is Blob => ["Blob", "File"].includes(tagOf(part)));
  return (await packBlobs(input, blobs, "input")).value;
}
