// RECEIVE with a codec: no message leaves its queue before its body has been decoded.
import type { Codec } from "../body/codec.js";
import { fromRaw, isLoss } from "../../shared/errors.js";
import type { Line } from "./line.js";
import type { Receiving } from "./outgoing.js";
import type { Batch, RawBroker, RawVerbs } from "../wasm/raw.js";
import { release } from "../wasm/release.js";
import { NOTHING } from "./validation.js";

const decoding = new WeakMap<RawVerbs, Promise<unknown>>();

/** Rejects if the transaction has received what can't be decoded. Its commit waits for this, in case the application has caught the error. */
export const allDecoded = (transaction: RawVerbs): Promise<unknown> | undefined => decoding.get(transaction);

export function receiveIn(codec: Codec, transaction: RawVerbs, queue: string, { raw: options, signal }: Receiving): Promise<Batch[]> {
  const received = transaction.receive(queue, options, signal);
  const decoded = received.then((batches) => codec.batches(batches));
  // A receive that was refused has taken nothing.
  const all = Promise.all([decoding.get(transaction), received.then(() => decoded, nothing).then(nothing)]);
  all.catch(nothing);
  decoding.set(transaction, all);
  return decoded;
}

/** Receives in a transaction of its own. Later calls wait for its first look at the queue, but not while it waits for messages. */
export function receiveAlone(codec: Codec, line: Line, target: RawBroker | Promise<RawBroker>, queue: string, { raw: options, signal }: Receiving): Promise<Batch[]> {
  const attempt = async (raw: RawBroker, timeout: number): Promise<Batch[]> => {
    for (;;) {
      const transaction = raw.begin();
      try {
        const batches = await codec.batches(await transaction.receive(queue, { ...options, timeout }, signal));
        if (signal?.aborted) throw { code: "Aborted" };
        await transaction.commit();
        return batches;
      } catch (error) {
        transaction.rollback();
        // A page that was frozen goes on when it is back.
        if (!isLoss(fromRaw(error))) throw error;
      } finally {
        release(transaction, nothing);
      }
    }
  };
  // A transaction reads only what is committed. An empty `define` resolves once the calls before it are.
  const first = line.run(target, (raw) => raw.define(NOTHING).then(() => attempt(raw, 0)));
  return line.run(target, async (raw) => {
    const batches = await first;
    return batches.length === 0 && options.timeout ? attempt(raw, options.timeout) : batches;
  }, first);
}

function nothing(): void {}
