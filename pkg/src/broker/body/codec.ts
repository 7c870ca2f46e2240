// The application's codec. The wasm side carries encoded bodies like any others: they are encoded before it sees them, and decoded after.
// If a message to transmit can't be decoded, its conversation waits until it can, or until it is ended with `cleanup: true`.
import { AS_IS, ENCODED } from "./blobs.js";
import { describe, text } from "../../shared/check.js";
import { tagOf } from "../../shared/tag.js";
import { keepZone } from "../../shared/zones.js";
import { BrokerError, invalid, isBrokerError, shown } from "../../shared/errors.js";
import { idText } from "./messages.js";
import type { Batch } from "../wasm/raw.js";
import type { BodyCodec } from "../types/broker.js";

/** Stored in encoded form with a new database. Whether it decodes tells a wrong or missing key from a damaged body. */
const SAMPLE = "pocket-broker";

/** Names a body in an error. */
type Whose = { messageId?: string; conversationHandle?: string; group?: string };

/** Called for a damaged body, which stays as it was stored unless this throws. */
export type OnDamage = (error: BrokerError, batch: Batch) => void;

export const isCodecError = (error: unknown): error is BrokerError => isBrokerError(error) && error.details?.["codec"] !== undefined;

export class Codec {
  readonly id: string;
  readonly #given: Pick<BodyCodec, "encode" | "decode">;
  #sample: unknown;

  constructor(value: unknown, argument: string) {
    const given = value as BodyCodec | null;
    if (typeof given?.encode !== "function" || typeof given.decode !== "function") throw invalid(argument, "must have an `id` and the methods encode() and decode()");
    this.id = text(given.id, `${argument}.id`);
    this.#given = { encode: keepZone((body) => given.encode(body)), decode: keepZone((bytes) => given.decode(bytes)) };
  }

  /** The sample for a new database. It is decoded first: one that never decodes would lock the database for good. */
  async sample(): Promise<Uint8Array> {
    const sample = await this.encode(SAMPLE, "sample").catch(({ cause }: BrokerError) => this.#refuse("can't encode a string", cause));
    await this.#check(sample).catch((cause: unknown) => this.#refuse("can't decode what it has encoded", cause));
    return sample;
  }

  /** Throws unless it reads the database's own sample. */
  async verify(sample: unknown): Promise<void> {
    this.#sample = sample;
    await this.#check(sample).catch((cause: unknown) => this.#refuse("can't decode this database", cause));
  }

  async encode(body: unknown, path: string): Promise<Uint8Array> {
    // The caller validates the body first, and the codec may change it.
    await undefined;
    try {
      return copyOf(await this.#given.encode(body));
    } catch (cause) {
      throw this.#error("NotCloneable", `can't encode \`${path}\``, "Nothing was stored. Check the value and the key", cause, { path });
    }
  }

  /** A copy of a row, with its body decoded. */
  async row<R extends Whose & { body: unknown; packing: number | undefined }>(row: R): Promise<R> {
    if (row.packing !== ENCODED) return row;
    try {
      return { ...row, body: await this.#given.decode(copyOf(row.body)), packing: AS_IS };
    } catch (cause) {
      const { messageId, conversationHandle, group } = row;
      const whose = { messageId, conversationHandle, group };
      const problem = `can't decode ${group === undefined ? `the message ${messageId}` : `the state of the group ${group}`}`;
      throw await this.#check(this.#sample).then(
        () => this.#error("StorageCorrupt", problem, "The key works, so the body is damaged. It is still stored: fix the codec, or discard it", cause, whose),
        () => this.#error("StorageUnavailable", problem, "It is still stored. Try again when the codec has its key", cause, whose));
    }
  }

  /** Copies of batches, with their bodies decoded. The originals may be in the wasm side's cache. */
  batches(batches: readonly Batch[], onDamage?: OnDamage): Promise<Batch[]> {
    return Promise.all(batches.map(async (batch) => {
      if (batch.packings === null) return batch;
      const rows = await Promise.all(batch.packings.map((packing, index) => {
        const body = batch.bodies[index];
        return this.row({ body, packing, messageId: idText(batch.ids, index), conversationHandle: batch.handle }).catch((error: BrokerError) => {
          if (error.retryable || onDamage === undefined) throw error;
          onDamage(error, batch);
          return { body, packing: AS_IS };
        });
      }));
      return { ...batch, bodies: rows.map(({ body }) => body), packings: rows.map(({ packing }) => packing) };
    }));
  }

  async #check(sample: unknown): Promise<void> {
    if (await this.#given.decode(copyOf(sample)) !== SAMPLE) throw new TypeError("it gave another value");
  }

  #refuse(problem: string, cause: unknown): never {
    throw this.#error("InvalidArgument", problem, "Check the codec and its key", cause, { argument: "codec" });
  }

  #error(code: BrokerError["code"], problem: string, advice: string, cause: unknown, details: object): BrokerError {
    // Only the name: the text may quote the body, as JSON.parse does, and the texts of errors get stored.
    const message = `The codec ${JSON.stringify(this.id)} ${problem} (${shown(cause).name ?? "it threw"}, see \`cause\`). ${advice}.`;
    return new BrokerError(code, message, { details: { codec: this.id, ...details }, retryable: code === "StorageUnavailable", cause });
  }
}

/** A view would be stored with all of its buffer, which may hold plaintext, and a codec may work in place. */
function copyOf(bytes: unknown): Uint8Array {
  if (!ArrayBuffer.isView(bytes) || tagOf(bytes) !== "Uint8Array") throw new TypeError(`An encoded body must be a Uint8Array, not ${describe(bytes)}.`);
  return new Uint8Array(bytes as Uint8Array);
}
