// The latest progress of the running messages of all tabs.
import type { BrokerEvents } from "../../types/events.js";
import type { Progress } from "../../types/pending.js";
import type { News } from "../../wasm/raw.js";
import type { HintChannel } from "./channel.js";

export type Report = BrokerEvents["progress"];

export class ProgressReports {
  readonly #channel: HintChannel;
  readonly #onReport: (report: Report) => void;
  /** By transaction, so that a new attempt never shows the reports of a tab that has died. */
  readonly #latest = new Map<number, { sender: number; reports: Map<string, Report> }>();

  constructor(channel: HintChannel, onReport: (report: Report) => void) {
    this.#channel = channel;
    this.#onReport = onReport;
    channel.listen((news, sender) => {
      if (news.kind === "progress") this.#note(news, sender);
      else if (news.kind === "opened") this.#repeatOwn(sender);
    });
  }

  /** Asks the other brokers for what they reported before this one was open. */
  catchUp(): void {
    this.#channel.sendToOthers({ kind: "opened" });
  }

  /** Without `reports`, the transaction is over. */
  send(reader: number, reports?: Report[]): void {
    this.#channel.send({ kind: "progress", reader, ...(reports && { reports }) });
  }

  of(reader: number, messageId: string): Progress | null {
    const report = this.#latest.get(reader)?.reports.get(messageId);
    return report === undefined ? null : { loaded: report.loaded, total: report.total };
  }

  #note({ reader, reports }: News & { kind: "progress" }, sender: number): void {
    if (reports === undefined) return void this.#latest.delete(reader);
    const known = this.#latest.get(reader) ?? { sender, reports: new Map() };
    this.#latest.set(reader, known);
    for (const report of reports) {
      known.reports.set(report.messageId, report);
      this.#onReport({ ...report });
    }
  }

  #repeatOwn(to: number): void {
    for (const [reader, { sender, reports }] of this.#latest) {
      if (sender === this.#channel.id)
        this.#channel.sendToOthers({ kind: "progress", reader, reports: [...reports.values()], to });
    }
  }
}
