// The relay's hook (`src/outbox`): validates, measures and encodes the bodies of staged records.
import { ENCODED } from "../body/blobs.js";
import { isCodecError } from "../body/codec.js";
import { type Body, checkSize, takeClone, takeUnlimited } from "../client/bodies.js";
import type { Core } from "../client/core.js";
import { bodyCheck } from "../client/validation.js";
import { BrokerError, fromRaw } from "../../shared/errors.js";
import { CHECKED, type Staged } from "../util/staged.js";
import type { PreparedBodies } from "../wasm/raw.js";

interface Item {
  staged: Staged;
  body: Body;
  problem?: BrokerError;
  refusal?: BrokerError;
}

export async function prepareBodies(core: Core, records: readonly Staged[]): Promise<PreparedBodies> {
  const checks = new Map<string, (body: unknown) => void>();
  const items = records.map((staged): Item => {
    const [rule, name] =
      staged.action === "send" ? (["messageType", staged.messageType] as const) : (["queue", staged.queue] as const);
    if (!checks.has(rule + name)) checks.set(rule + name, bodyCheck(core, rule, String(name)));
    const isChecked = staged.format === CHECKED || staged.isChecked || staged.action === "cancel";
    return itemOf(core, staged, isChecked ? undefined : checks.get(rule + name));
  });
  for (const item of items) if (item.body.ready !== undefined) await encode(core, item);
  return {
    bodies: items.map(({ body }) => body.value),
    packings: items.map(({ body }) => body.packing),
    sizes: items.map(({ body }) => body.size),
    problems: items.map(({ problem }) => problem),
    refusals: items.map(({ refusal }) => refusal),
  };
}

function itemOf(core: Core, staged: Staged, check: ((body: unknown) => void) | undefined): Item {
  const packed = staged.packed && { value: staged.body, ...staged.packed, blobSize: 0 };
  const none = (): Body => takeClone(core, undefined);
  // Only the broker's database was lost since, and the new one has no codec.
  if (packed?.packing === ENCODED && core.codec === undefined) {
    const text = "A staged body was encoded for an earlier database, which had a codec.";
    return { staged, body: none(), problem: new BrokerError("StorageCorrupt", text) };
  }
  try {
    check?.(staged.body);
    const body = packed ?? takeClone(core, staged.body);
    checkSize(core, body, (staged.options as { headers?: Record<string, string> } | undefined)?.headers, () => "body");
    return { staged, body };
  } catch (thrown) {
    const error = fromRaw(thrown);
    // This context lacks the validator. That is not the record's fault, and another context may have it.
    if (error.details["missing"] === true) return { staged, body: none(), refusal: error };
    return { staged, body: packed ?? takeUnlimited(core, staged.body), problem: error };
  }
}

/** Waits for the body. If a working codec refuses it twice, the record fails and keeps its body as it was staged. */
async function encode(core: Core, item: Item): Promise<void> {
  try {
    await item.body.ready;
  } catch (first) {
    try {
      if (!isCodecError(first)) throw first;
      await core.codec?.sample();
      item.body = takeUnlimited(core, item.staged.body);
      await item.body.ready?.catch((error: unknown): void => {
        item.problem = fromRaw(error);
        item.body = takeUnlimited({ ...core, codec: undefined, storesBlobs: true }, item.staged.body);
      });
    } catch {
      item.refusal = fromRaw(first);
    }
  }
}
