// What a handler resolves with, on its way into the outcomes of its messages. Only a queue with `keepOutcomes` has any.
import { checkFiles } from "../body/blobs.js";
import { isCodecError } from "../body/codec.js";
import { type Body, takeBody } from "../client/bodies.js";
import type { Core } from "../client/core.js";
import type { UnitOfWork } from "../client/transaction.js";
import type { Message } from "../types/messages.js";
import { BrokerError, isBrokerError } from "../../shared/errors.js";
import { report } from "../../shared/unheard.js";

const MAX_BYTES = 1024 * 1024;

/** The results of one attempt. */
export class Results {
  /** What `replay` has got for each request, by message id. */
  readonly replayed: Map<string, unknown> = new Map();
  readonly #core: Core;
  readonly #queue: string;
  readonly #bodies = new Map<string, Promise<Body | undefined>>();

  constructor(core: Core, queue: string) {
    this.#core = { ...core, limits: { message: MAX_BYTES } };
    this.#queue = queue;
  }

  /** Call it before the handler, which may change its messages. The returned function takes the handler's result, and clones it at once. */
  expect(messages: readonly Message[]): (value: unknown) => void {
    // Messages of other types belong to dialogs, and have no outcome.
    const ids = messages
      .filter(({ messageTypeName }) => messageTypeName === "DEFAULT")
      .map(({ messageId }) => messageId);
    return (value): void => {
      if (value === undefined) return;
      // A handler that returns the result of `replay` for a batch must not give one request the response to another.
      const isEach = ids.length > 1 && [...this.replayed.values()].includes(value);
      let body: Promise<Body | undefined> | undefined;
      for (const id of ids) {
        body = isEach ? this.#take(this.replayed.get(id)) : (body ?? this.#take(value));
        // Nothing waits for it if the attempt fails.
        body.catch((): void => {});
        this.#bodies.set(id, body);
      }
    };
  }

  /** Adds them to the transaction. Rejects if the codec is locked or the storage unavailable. */
  async addTo(unit: UnitOfWork): Promise<void> {
    for (const [id, taking] of this.#bodies) {
      const body = await Promise.race([unit.stopped, taking]);
      if (body !== undefined) unit.raw.setResult(id, body.value, body.packing, body.size);
    }
  }

  async #take(value: unknown): Promise<Body | undefined> {
    const taken = await takeResult(this.#core, value);
    if (!("error" in taken)) return taken;
    const { error } = taken;
    const cause = isBrokerError(error, "MessageTooLarge") ? `It takes about ${error.details["size"]} bytes.` : error;
    report(
      `A handler's result in the queue "${this.#queue}" was stored as undefined`,
      cause,
      "Return a value of at most 1 MiB that can be cloned.",
    );
    return undefined;
  }
}

/** Resolves with the body, or with why the value can never be stored. Rejects if the codec is locked or the storage unavailable. */
export async function takeResult(core: Core, value: unknown, isRepeated = false): Promise<Body | { error: unknown }> {
  let body: Body | undefined;
  try {
    body = takeBody(core, value, "result");
    await body.ready;
    // An unreadable File would fail every commit.
    await checkFiles(body.value, "result");
    return body;
  } catch (error) {
    if (body !== undefined && !isBrokerError(error, "NotCloneable")) throw error;
    if (!isCodecError(error)) return { error };
    await core.codec?.sample().catch((): never => {
      throw new BrokerError(
        "StorageUnavailable",
        `The codec "${core.codec?.id}" can't encode the handler's result. The message is handled again when the codec has its key.`,
        { retryable: true, cause: error },
      );
    });
    // It may have been unlocked just now.
    return isRepeated ? { error } : takeResult(core, value, true);
  }
}
