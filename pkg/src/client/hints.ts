// Changes of `pending` that no commit announces: a handler is running, or the storage refuses a result.
// They travel on the channel of commit notices, so a broker opens no other.
import { safely } from "../util/errors.js";
import type { Hint, Notice } from "../wasm/raw.js";
import type { PendingMessage } from "../types/pending.js";

/** A complete notice that says nothing, so that a build which does not know an added field ignores it. */
export const EMPTY_NOTICE: Notice = {
  queues: [], enqueued: [], states: [], dropped: [], disabled: [], transmitted: [], unsent: [], failed: [], critical: [],
  conversations: false, delayed: false, transmission: false, archive: false, outgoing: false, released: false, due: null,
};

/** The hints that one broker sends and has received. */
export class Hints {
  readonly #sender = Math.random();
  readonly #broker: { readonly name: string; readonly instanceId: string };
  readonly #onChange: (queue: string) => void;
  /** The error that stalls the readers, by queue. */
  readonly #stalled = new Map<string, string>();
  /** The error that keeps a result from being stored, by message id. */
  readonly #unstored = new Map<string, string>();

  constructor(broker: { readonly name: string; readonly instanceId: string }, onChange: (queue: string) => void) {
    this.#broker = broker;
    this.#onChange = onChange;
  }

  /** A message has begun or ceased to run. */
  running(queue: string): void {
    this.#send({ queue });
  }

  /** The readers can't go on. `messageIds`: the messages whose result can't be stored. */
  stalled(queue: string, error: string, messageIds: string[] = []): void {
    this.#send({ queue, storage: { messageIds, error } });
  }

  /** A result has been stored. That also ends the stall of a tab that has died since. */
  stored(queue: string, messageIds: string[]): void {
    if (this.#stalled.has(queue) || messageIds.some((id) => this.#unstored.has(id))) this.#send({ queue, storage: { messageIds, error: null } });
  }

  receive(hint: Hint): void {
    if (hint.sender !== this.#sender && hint.instanceId === this.#broker.instanceId) this.#apply(hint);
  }

  isUnstored(messageId: string): boolean {
    return this.#unstored.has(messageId);
  }

  stallOf(queue: string, { messageId, running }: PendingMessage): string | undefined {
    const own = this.#unstored.get(messageId);
    if (own !== undefined) return `The attempt is over, but its result can't be stored yet. ${own}`;
    const error = this.#stalled.get(queue);
    return error === undefined || running ? undefined : `Not handled yet: an error holds up the whole queue. ${error}`;
  }

  #send(news: Pick<Hint, "queue" | "storage">): void {
    const hint = { ...news, sender: this.#sender, instanceId: this.#broker.instanceId };
    this.#apply(hint);
    const channel = safely(() => new BroadcastChannel(`pocket-broker:${this.#broker.name}`));
    safely(() => channel?.postMessage({ ...EMPTY_NOTICE, hint }));
    safely(() => channel?.close());
  }

  #apply({ queue, storage }: Hint): void {
    const changes = storage && [update(this.#stalled, queue, storage.error), ...storage.messageIds.map((id) => update(this.#unstored, id, storage.error))];
    if (changes?.includes(true) ?? true) this.#onChange(queue);
  }
}

/** Returns whether the entry has changed. */
function update(errors: Map<string, string>, key: string, error: string | null): boolean {
  if (error === null) return errors.delete(key);
  const isNew = errors.get(key) !== error;
  errors.set(key, error);
  return isNew;
}
