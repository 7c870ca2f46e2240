// Turns staged records into the arguments of the Rust verb: checks their options, then validates, measures and encodes their bodies.
import { ENCODED } from "../../body/blobs.js";
import { isCodecError } from "../../body/codec.js";
import { type Body, checkSize, columnsOf, takeClone, takeUnlimited } from "../../client/bodies.js";
import { type Core, openRaw, reasonOf } from "../../client/core.js";
import { dependencies, enqueueOptions } from "../../client/outgoing.js";
import { type Placeholder, STAGED } from "../../client/placeholders.js";
import { queueCheck } from "../../client/validation.js";
import { keyText, text } from "../../util/check.js";
import { BrokerError, fromRaw, isBrokerError, safely } from "../../util/errors.js";
import type { Offer } from "../../util/fetch-hooks.js";
import { CHECKED, type Staged } from "../../util/staged.js";
import type { Headers, RawDependency, RawFailedTarget, RawRelayed, RawTarget } from "../../wasm/raw.js";
import { LOST } from "./lost.js";
import type { Entry, Receipts, Source } from "./source.js";

/** The broker's record of the last batch from a source. */
export interface Checkpoint extends Receipts, Pick<RawRelayed, "revision" | "placeholders"> {}

export const NO_CHECKPOINT: Checkpoint = { revision: 0, keys: [], ids: new Uint8Array(), placeholders: [] };

/** A record, and what to do with it other than the usual. `Step` in src/verbs/relay.rs explains that. */
export interface Task extends Entry, Pick<Offer, "failure"> {
  step?: "fill" | "drop";
  placeholder?: Placeholder;
  problem?: BrokerError;
}

/** `isStale`: another relay was first, and nothing was stored. `size`: the bytes of the bodies. */
export interface Relayed {
  checkpoint: Checkpoint;
  isStale: boolean;
  size: number;
}

/** The queues whose records stay staged, each with its error unless it is only full or waits for another of them. */
export type Blocked = Map<string, BrokerError | undefined>;

interface Item extends Entry, Pick<Offer, "failure"> {
  target: RawTarget;
  headers?: Headers | undefined;
  body: Body;
}

/** A batch of so many bytes may be refused although the application's own writes still fit. */
const LARGE = 1024 * 1024;
const FOREIGN =
  "The staging store had a value that `stage` did not write. It is the body of this message. Keep other data in another store.";

/** The dependencies of a record, even if its other options are invalid. */
export function afterOf({ queue, options }: Staged): RawDependency[] {
  return safely(() => dependencies((options as { after?: unknown } | undefined)?.after ?? [], queue)) ?? [];
}

/** The key of a record, even if its other options are invalid. */
export const keyOf = ({ options }: Staged): string | undefined =>
  safely(() => keyText((options as { key: unknown }).key, "key"));

/** Whether one body may be why a batch was not stored: there is no room for it, or the browser can't copy it. */
export function isAboutBody(error: unknown): error is BrokerError {
  return (
    isBrokerError(error) &&
    (["QuotaExceeded", "NotCloneable", "MessageTooLarge"].includes(error.code) ||
      error.details["mayBeFile"] === true) &&
    !isCodecError(error)
  );
}

/**
 * Commits the entries whose queues are not blocked, and adds to `blocked`. undefined: the definitions have changed, so read again.
 * Without `store` they are requests of `offline.fetch`, which cancels its own.
 */
export async function relayBatch(
  core: Core,
  source: string,
  known: Checkpoint,
  entries: readonly Task[],
  blocked: Blocked,
  store?: Source,
): Promise<Relayed | undefined> {
  const raw = openRaw(core);
  const validations = new Map<string, unknown>();
  const checks = new Map<string, (body: unknown) => void>();
  const items: Item[] = [];
  for (const entry of entries) {
    const { queue } = entry.staged;
    if (!checks.has(queue)) {
      validations.set(queue, raw.bodyOf(queue));
      checks.set(queue, queueCheck(core, queue));
    }
    // What it has to wait for may still be staged.
    if (!blocked.has(queue) && afterOf(entry.staged).some((other) => blocked.has(other.queue)))
      blocked.set(queue, undefined);
    const item = blocked.has(queue) ? undefined : itemOf(core, entry, checks.get(queue));
    // This context lacks the queue's validator. That is not the record's fault, and another relay may have it.
    if (item?.target.problem?.details["missing"] === true) blocked.set(queue, item.target.problem);
    else if (item !== undefined) items.push(item);
  }
  if (items.length === 0) return { checkpoint: known, isStale: false, size: 0 };
  for (const item of items) if (item.body.ready !== undefined) await encoded(core, item);
  const size = items.reduce((sum, { body }) => sum + body.size, 0);
  const write = async (): Promise<RawRelayed | undefined> =>
    [...validations].some(([queue, validation]) => openRaw(core).bodyOf(queue) !== validation)
      ? undefined
      : commit(core, source, known.revision, items, store !== undefined);

  try {
    const written = await (store !== undefined && size >= LARGE ? store.withoutWriters(write) : write());
    if (written === undefined) return undefined;
    const { full, ...checkpoint } = written;
    for (const queue of full ?? []) blocked.set(queue, undefined);
    return { checkpoint, isStale: full === null, size };
  } catch (thrown) {
    const error = reasonOf(core, thrown) as BrokerError;
    if (error.code === "Conflict") return undefined;
    throw error;
  }
}

/** The checkpoint of a source. An empty batch changes nothing. */
export const readCheckpoint = (core: Core, source: string): Promise<Checkpoint> => commit(core, source, 0, [], false);

function itemOf(core: Core, task: Task, check: ((body: unknown) => void) | undefined): Item {
  const { staged, step = staged.action, placeholder, problem = lacksCodec(core, staged) } = task;
  const key = step === undefined ? undefined : keyOf(staged);
  if (step === "cancel" || step === "drop" || problem !== undefined) {
    return {
      ...task,
      target: {
        queue: staged.queue,
        ...(step && { step }),
        ...(key !== undefined && { key }),
        ...(problem && { problem }),
      },
      body: takeClone(core, undefined),
    };
  }
  if (placeholder === undefined) {
    const item = messageOf(core, task, check);
    if (step !== undefined) item.target.step = step;
    if (task.failure !== undefined) item.failure = task.failure;
    return item;
  }
  const item = messageOf({ ...core, codec: undefined, storesBlobs: true, keepsFiles: true }, task, check);
  // An invalid message fails when its body is stored. Until then it only waits, and replaces nothing.
  const { problem: _, ...target } =
    item.target.problem === undefined ? item.target : failedTarget(staged, item.target.problem);
  return {
    ...item,
    target: { ...target, step: "placeholder" },
    body: { value: placeholder, packing: STAGED, size: JSON.stringify(placeholder).length, blobSize: 0 },
  };
}

function messageOf(core: Core, { key, staged }: Entry, check: ((body: unknown) => void) | undefined): Item {
  let target: RawTarget | undefined;
  try {
    if (staged.isForeign)
      throw staged.body === LOST
        ? new BrokerError("StorageCorrupt", LOST)
        : new BrokerError("InvalidArgument", FOREIGN);
    const given = staged.options === undefined ? undefined : enqueueOptions(staged.queue, staged.options, false);
    if (staged.format !== CHECKED) check?.(staged.body);
    target = { queue: text(staged.queue, "queue"), ...given?.raw };
    const body = packedBody(staged) ?? takeClone(core, staged.body);
    checkSize(core, body, given?.headers, () => "body");
    return { key, staged, target, headers: given?.headers, body };
  } catch (error) {
    const headers = safely(() => enqueueOptions(staged.queue, staged.options, false).headers);
    // With valid options, it keeps them all: one that is only too large can be retried.
    return {
      key,
      staged,
      target: { ...target, ...failedTarget(staged, error) },
      headers,
      body: packedBody(staged) ?? takeUnlimited(core, staged.body),
    };
  }
}

/** Only the broker's database was deleted since, and the new one has no codec. */
const lacksCodec = ({ codec }: Core, { packed }: Staged): BrokerError | undefined =>
  packed?.packing === ENCODED && codec === undefined
    ? new BrokerError("StorageCorrupt", "A staged body was encoded for an earlier database, which had a codec.")
    : undefined;

const packedBody = ({ body, packed }: Staged): Body | undefined => packed && { value: body, ...packed, blobSize: 0 };

/** It keeps the key, so that `pending` and `cancel` find the failed message, and the dependencies, which a replacement inherits. */
function failedTarget(staged: Staged, error: unknown): RawTarget {
  const [{ queue }, key] = [staged, keyOf(staged)];
  return { queue, problem: fromRaw(error), after: afterOf(staged), ...(key !== undefined && { key }) };
}

/** Waits for the body. If a working codec refuses it twice, the record fails and keeps its body as it was staged. */
async function encoded(core: Core, item: Item): Promise<void> {
  try {
    await item.body.ready;
  } catch (first) {
    if (!isCodecError(first)) throw first;
    await core.codec?.sample().catch((): never => {
      throw first;
    });
    item.body = takeUnlimited(core, item.staged.body);
    await item.body.ready?.catch((error: unknown): void => {
      const { step } = item.target;
      item.target = { ...failedTarget(item.staged, error), ...(step && { step }) };
      item.body = takeUnlimited({ ...core, codec: undefined, storesBlobs: true }, item.staged.body);
    });
  }
}

function commit(
  core: Core,
  source: string,
  revision: number,
  items: readonly Item[],
  heedsCancels: boolean,
): ReturnType<Core["raw"]["relay"]> {
  const raw = openRaw(core);
  const skew = core.hasOwnClock ? raw.now() - Date.now() : 0;
  const numbers = new Float64Array(3 * items.length);
  items.forEach(({ key, staged }, index): void => {
    numbers[2 * index] = key;
    numbers[2 * index + 1] = Math.floor(staged.stagedAt) + skew;
    numbers[2 * items.length + index] = staged.stagedAt;
  });
  const isBare = (item: Item | undefined, queue: string): boolean =>
    item?.staged.queue === queue && item.staged.options === undefined && item.target.problem === undefined;
  const targets = items.map((item, index) =>
    isBare(item, item.staged.queue) && isBare(items[index - 1], item.staged.queue) ? undefined : targetOf(item),
  );
  const headers = items.some((item) => item.headers !== undefined) ? items.map((item) => item.headers) : undefined;
  const ids = items.map(({ staged }) => staged.messageId).join("");
  return raw.relay(
    source,
    revision,
    ids,
    numbers,
    targets,
    ...columnsOf(items.map(({ body }) => body)),
    headers,
    heedsCancels,
  );
}

/** A problem of the record itself comes first, because it rules out a retry. */
function targetOf({ target, failure }: Item): RawTarget | RawFailedTarget {
  if (failure === undefined || target.problem !== undefined) return target;
  return { ...target, problem: { name: "UnrecoverableError", message: failure.message }, reason: failure.reason };
}
