// Changes of `pending` that no commit announces: a handler is running or has made progress, or the storage refuses a result.
// They travel on the channel of commit notices, so a broker opens no other.
import { safely } from "../util/errors.js";
import type { Hint, News, Notice } from "../wasm/raw.js";
import type { BrokerEvents } from "../types/events.js";
import type { PendingMessage, Progress } from "../types/pending.js";

/** A complete notice that says nothing, so that a build which does not know an added field ignores it. */
export const EMPTY_NOTICE: Notice = {
  queues: [],
  enqueued: [],
  states: [],
  dropped: [],
  disabled: [],
  transmitted: [],
  unsent: [],
  failed: [],
  critical: [],
  conversations: false,
  delayed: false,
  transmission: false,
  archive: false,
  outgoing: false,
  released: false,
  due: null,
};

export type Report = BrokerEvents["progress"];

/** What a broker does about hints, its own included. */
export interface HintListener {
  changed(queue: string): void;
  progress(report: Report): void;
  /** Running messages may have been cancelled. */
  cancelled(): void;
}

/** The hints that one broker sends and has received. */
export class Hints {
  readonly #sender = Math.random();
  readonly #broker: { readonly name: string; readonly instanceId: string };
  readonly #listener: HintListener;
  /** The error that stalls the readers, by queue. */
  readonly #stalled = new Map<string, string>();
  /** The error that keeps a result from being stored, by message id. */
  readonly #unstored = new Map<string, string>();
  /** Why the poller can't end the waits of retrying and delayed messages. */
  #pollError: string | undefined;
  /** The queues in which `pending` has listed such a message. */
  readonly #queuesWithWaits = new Set<string>();
  /** The latest reports by transaction, so that a new attempt never shows those of a tab that has died. */
  readonly #progress = new Map<number, { sender: number; reports: Map<string, Report> }>();

  constructor(broker: { readonly name: string; readonly instanceId: string }, listener: HintListener) {
    this.#broker = broker;
    this.#listener = listener;
  }

  /** Asks the other brokers for the progress that they reported before this one was open. */
  opened(): void {
    this.#post({ kind: "opened" });
  }

  cancelled(): void {
    this.#send({ kind: "cancelled" });
  }

  /** Without `reports`, the transaction is over. */
  progress(reader: number, reports?: Report[]): void {
    this.#send({ kind: "progress", reader, ...(reports && { reports }) });
  }

  progressOf(reader: number, messageId: string): Progress | null {
    const report = this.#progress.get(reader)?.reports.get(messageId);
    return report === undefined ? null : { loaded: report.loaded, total: report.total };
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
    if (this.#stalled.has(queue) || messageIds.some((id) => this.#unstored.has(id)))
      this.#send({ queue, storage: { messageIds, error: null } });
  }

  receive(hint: Hint): void {
    const isForThis = hint.instanceId === this.#broker.instanceId && (hint.to ?? this.#sender) === this.#sender;
    if (isForThis && hint.sender !== this.#sender) this.#apply(hint, hint.sender);
  }

  /** The poller reports a full disk once, as a critical error. Any later commit shows that there is room again. */
  updatePollError({ critical, queues, delayed }: Notice): void {
    const full = critical.find(({ source, error }) => source === "fetch" && error.code === "QuotaExceeded");
    const error = full?.error.message ?? (queues.length > 0 || delayed ? undefined : this.#pollError);
    if (error === this.#pollError) return;
    this.#pollError = error;
    for (const queue of this.#queuesWithWaits) this.#listener.changed(queue);
  }

  isUnstored(messageId: string): boolean {
    return this.#unstored.has(messageId);
  }

  stallOf(queue: string, { messageId, running, state, blockedBy }: PendingMessage): string | undefined {
    if (state === "retrying" || state === "delayed") {
      this.#queuesWithWaits.add(queue);
      return this.#pollError && `Its wait can't end while the storage is full. ${this.#pollError}`;
    }
    if (state !== "ready" || blockedBy !== null) return undefined;
    const own = this.#unstored.get(messageId);
    if (own !== undefined) return `The attempt is over, but its result can't be stored yet. ${own}`;
    const error = this.#stalled.get(queue);
    return error === undefined || running ? undefined : `Not handled yet: an error holds up the whole queue. ${error}`;
  }

  #send(news: News): void {
    this.#apply(news, this.#sender);
    this.#post(news);
  }

  #post(news: News & { to?: number }): void {
    const hint: Hint = { ...news, sender: this.#sender, instanceId: this.#broker.instanceId };
    const channel = safely(() => new BroadcastChannel(`pocket-broker:${this.#broker.name}`));
    safely(() => channel?.postMessage({ ...EMPTY_NOTICE, hint }));
    safely(() => channel?.close());
  }

  #apply(news: News, sender: number): void {
    if (news.kind === undefined) this.#noteStorage(news);
    else if (news.kind === "progress") this.#noteProgress(news, sender);
    else if (news.kind === "cancelled") this.#listener.cancelled();
    else this.#repeatProgress(sender);
  }

  #noteProgress({ reader, reports }: News & { kind: "progress" }, sender: number): void {
    if (reports === undefined) return void this.#progress.delete(reader);
    const known = this.#progress.get(reader) ?? { sender, reports: new Map() };
    this.#progress.set(reader, known);
    for (const report of reports) {
      known.reports.set(report.messageId, report);
      this.#listener.progress({ ...report });
    }
  }

  #repeatProgress(to: number): void {
    for (const [reader, { sender, reports }] of this.#progress) {
      if (sender === this.#sender) this.#post({ kind: "progress", reader, reports: [...reports.values()], to });
    }
  }

  #noteStorage({ queue, storage }: News & { kind?: undefined }): void {
    const changes = storage && [
      update(this.#stalled, queue, storage.error),
      ...storage.messageIds.map((id) => update(this.#unstored, id, storage.error)),
    ];
    if (changes?.includes(true) ?? true) this.#listener.changed(queue);
  }
}

/** Returns whether the entry has changed. */
function update(errors: Map<string, string>, key: string, error: string | null): boolean {
  if (error === null) return errors.delete(key);
  const isNew = errors.get(key) !== error;
  errors.set(key, error);
  return isNew;
}
