// The errors that hold up pending messages and can't be stored, such as a full disk.
import type { PendingMessage } from "../../types/pending.js";
import type { News, Notice } from "../../wasm/raw.js";
import type { HintChannel } from "./channel.js";

/** What an error holds up: the end of a message's wait, the storing of its result, or its whole queue. */
export interface Stall {
  readonly of: "wait" | "result" | "queue";
  readonly error: string;
}

export class Stalls {
  readonly #channel: HintChannel;
  readonly #onChange: (queue: string) => void;
  /** The error that stalls the readers, by queue. */
  readonly #stalled = new Map<string, string>();
  /** The error that keeps a result from being stored, by message id. */
  readonly #unstored = new Map<string, string>();
  /** Why the poller can't end the waits of retrying and delayed messages. */
  #pollError: string | undefined;
  /** The queues in which `pending` has listed such a message. */
  readonly #queuesWithWaits = new Set<string>();

  constructor(channel: HintChannel, onChange: (queue: string) => void) {
    this.#channel = channel;
    this.#onChange = onChange;
    channel.listen((news) => {
      if (news.kind === undefined) this.#note(news);
    });
  }

  /** The readers can't go on. `messageIds`: the messages whose result can't be stored. */
  begin(queue: string, error: string, messageIds: string[] = []): void {
    this.#channel.send({ queue, storage: { messageIds, error } });
  }

  /** A result has been stored. That also ends the stall of a tab that has died since. */
  end(queue: string, messageIds: string[]): void {
    if (this.#stalled.has(queue) || messageIds.some((id) => this.#unstored.has(id)))
      this.#channel.send({ queue, storage: { messageIds, error: null } });
  }

  /** The poller reports a full disk once, as a critical error. Any later commit shows that there is room again. */
  updatePollError({ critical, queues, delayed }: Notice): void {
    const ofPoller = critical.filter(({ source }) => source === "fetch" || source === "dispatch");
    const full = ofPoller.find(({ error }) => error.code === "QuotaExceeded");
    const error = full?.error.message ?? (queues.length > 0 || delayed ? undefined : this.#pollError);
    if (error === this.#pollError) return;
    this.#pollError = error;
    for (const queue of this.#queuesWithWaits) this.#onChange(queue);
  }

  isUnstored(messageId: string): boolean {
    return this.#unstored.has(messageId);
  }

  of(queue: string, { messageId, running, state, blockedBy }: PendingMessage): Stall | undefined {
    if (state === "retrying" || state === "delayed") {
      this.#queuesWithWaits.add(queue);
      return this.#pollError === undefined ? undefined : { of: "wait", error: this.#pollError };
    }
    if (state !== "ready" || blockedBy !== null) return undefined;
    const own = this.#unstored.get(messageId);
    if (own !== undefined) return { of: "result", error: own };
    const error = this.#stalled.get(queue);
    return error === undefined || running ? undefined : { of: "queue", error };
  }

  #note({ queue, storage }: News & { kind?: undefined }): void {
    if (storage === undefined) return;
    let hasChanged = update(this.#stalled, queue, storage.error);
    for (const id of storage.messageIds) {
      if (update(this.#unstored, id, storage.error)) hasChanged = true;
    }
    if (hasChanged) this.#onChange(queue);
  }
}

/** Returns whether the entry has changed. */
function update(errors: Map<string, string>, key: string, error: string | null): boolean {
  if (error === null) return errors.delete(key);
  const isNew = errors.get(key) !== error;
  errors.set(key, error);
  return isNew;
}
