// Changes of `pending` that no commit announces. This file connects a broker to the kinds of hint in ./hints.
import type { Message } from "../types/messages.js";
import type { PendingMessage, Progress } from "../types/pending.js";
import type { Hint, Notice } from "../wasm/raw.js";
import { type BrokerIdentity, HintChannel } from "./hints/channel.js";
import { ProgressReports, type Report } from "./hints/progress.js";
import { type Stall, Stalls } from "./hints/stalls.js";

/** Messages that a transaction keeps for so many milliseconds are announced as running. Live views would hardly show quicker ones. */
export const NOTICEABLE = 50;

/** What a broker does about hints, its own included. */
export interface HintListener {
  readonly changed: (queue: string, subjects?: string[]) => void;
  readonly progress: (report: Report) => void;
  /** Another page has staged a message while it was being left. */
  readonly staged: () => void;
}

export class Hints {
  readonly progress: ProgressReports;
  readonly stalls: Stalls;
  readonly #channel: HintChannel;

  constructor(broker: BrokerIdentity, { changed, progress, staged }: HintListener) {
    this.#channel = new HintChannel(broker);
    this.progress = new ProgressReports(this.#channel, progress);
    this.stalls = new Stalls(this.#channel, changed);
    this.#channel.listen((news) => {
      if (news.kind === undefined && news.storage === undefined) changed(news.queue, news.subjects);
      if (news.kind === "staged") staged();
    });
  }

  receive(hint: Hint): void {
    this.#channel.receive(hint);
  }

  /** These messages have begun or ceased to run. */
  running(queue: string, rows: readonly Message[]): void {
    const names = rows.flatMap((row) => [row.key ?? [], row.conversationHandle, row.conversationGroupId].flat());
    this.#channel.send({ queue, subjects: [...new Set(names)] });
  }

  staged(): void {
    this.#channel.sendToOthers({ kind: "staged" });
  }

  opened(): void {
    this.progress.catchUp();
  }

  progressOf(reader: number, messageId: string): Progress | null {
    return this.progress.of(reader, messageId);
  }

  updatePollError(notice: Notice): void {
    this.stalls.updatePollError(notice);
  }

  isUnstored(messageId: string): boolean {
    return this.stalls.isUnstored(messageId);
  }

  stallOf(queue: string, message: PendingMessage): Stall | undefined {
    return this.stalls.of(queue, message);
  }
}
