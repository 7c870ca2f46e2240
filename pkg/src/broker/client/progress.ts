// `tx.progress`: checks what a handler reports, and limits how often the other tabs hear of it.
import type { Message } from "../types/messages.js";
import type { Progress } from "../types/pending.js";
import { describe } from "../../shared/check.js";
import { invalid } from "../../shared/errors.js";
import type { Hints } from "./hints.js";
import type { Report } from "./hints/progress.js";

/** The messages of one receive. */
export interface Received {
  readonly queue: string;
  readonly rows: readonly Message[];
}

/** In milliseconds. It leaves room for the last report, which does not wait, within ten a second. */
const INTERVAL = 125;

/** It also takes a ProgressEvent, whose `total` is 0 if it is unknown. */
export function readProgress(value: unknown): Progress {
  if (typeof value !== "object" || value === null)
    throw invalid("progress", `must be an object such as { loaded: 10, total: 100 }, not ${describe(value)}`);
  const { loaded, total, lengthComputable } = value as Partial<ProgressEvent>;
  return {
    loaded: amount(loaded, "progress.loaded"),
    total: total === undefined || total === null || lengthComputable === false ? null : amount(total, "progress.total"),
  };
}

function amount(value: unknown, argument: string): number {
  if (Number.isFinite(value) && (value as number) >= 0) return value as number;
  throw invalid(
    argument,
    `must be a finite number from 0 on, not ${typeof value === "number" ? value : describe(value)}`,
  );
}

/** Sends the reports of one transaction: the first at once, and then the latest one after each interval. */
export class ProgressThrottle {
  readonly #hints: Hints;
  readonly #reader: number;
  /** By message id. */
  readonly #unsent = new Map<string, Report>();
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(hints: Hints, reader: number) {
    this.#hints = hints;
    this.#reader = reader;
  }

  add(report: Report): void {
    this.#unsent.set(report.messageId, report);
  }

  /** Sends what was added, unless the interval is still running. */
  send(): void {
    if (this.#timer !== undefined || this.#unsent.size === 0) return;
    this.flush();
    this.#timer = setTimeout((): void => {
      this.#timer = undefined;
      this.send();
    }, INTERVAL);
  }

  flush(): void {
    if (this.#unsent.size > 0) this.#hints.progress.send(this.#reader, [...this.#unsent.values()]);
    this.#unsent.clear();
  }

  end(): void {
    clearTimeout(this.#timer);
    this.flush();
    this.#hints.progress.send(this.#reader);
  }
}
