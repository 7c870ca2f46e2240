// A start under a used id is a repeat only if it has the same input. The engine can't tell, because a codec may encode both.
import { unpack } from "../body/blobs.js";
import { difference } from "../body/difference.js";
import { invalid } from "../util/errors.js";
import type { Core } from "./core.js";

/** As the engine holds it. */
export interface StoredInput {
  readonly value: unknown;
  readonly packing: number;
}

/** Rejects with InvalidArgument if the two differ. */
export async function checkSameInput(core: Core, id: string, given: StoredInput, stored: StoredInput): Promise<void> {
  const decode = async ({ value, packing }: StoredInput): Promise<unknown> => {
    // `unpack` changes its argument, and a transaction may still have to store it.
    const row = { body: structuredClone(value), packing, messageId: `of the run "${id}"` };
    const decoded = (await core.codec?.row(row)) ?? row;
    return unpack(decoded.body, decoded.packing);
  };
  const path = difference(await decode(given), await decode(stored), "input");
  if (path === undefined) return;
  throw invalid("input", `differs at \`${path}\` from that of the existing run "${id}". Use a new id for other input`);
}
