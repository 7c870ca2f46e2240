// `saga.result`. A call reads its run again only when a commit has ended it or made it stuck.
import type { Core } from "../../client/core.js";
import { groupOptions } from "../../client/outgoing.js";
import type { BrokerEvents } from "../../types/events.js";
import type { Run } from "../../types/saga.js";
import { BrokerError, reading } from "../../../shared/errors.js";
import { outsideAngular } from "../../../shared/zones.js";
import { POLL, type Waiter, waitFor } from "../wait-for.js";
import { type Runs, runId } from "./runs.js";
import { particulars } from "../../client/events.js";

export class ResultWaits {
  readonly #core: Core;
  readonly #broker: EventTarget;
  readonly #runs: Runs;
  /** Each with the subject that `result_subject` in src/model/lane.rs gives its run. */
  readonly #waiters = new Map<Waiter, string>();
  #poll: ReturnType<typeof setInterval> | undefined;

  constructor(core: Core, broker: EventTarget, runs: Runs) {
    this.#core = core;
    this.#broker = broker;
    this.#runs = runs;
  }

  async wait(given: unknown, settings: unknown): Promise<Run> {
    const id = runId(given);
    const limits = reading(() => groupOptions(settings));
    const details = { saga: this.#runs.name, id };
    const subject = `The run "${id}" of the saga "${details.saga}"`;
    const read = async (): Promise<Run | undefined> => {
      const run = await this.#runs.get(id);
      if (run === undefined) {
        const text = `${subject} was not started, or has ended longer ago than \`keep\`. Await \`start\` first.`;
        throw new BrokerError("ConversationNotFound", text, { details });
      }
      return run.state === "stuck" || run.endedAt !== null ? run : undefined;
    };
    const waiter: Waiter = {};
    if (this.#waiters.set(waiter, `result:${id}`).size === 1) this.#listen("addEventListener");
    try {
      const run = await waitFor(this.#core, waiter, read, limits);
      if (run !== undefined) return run;
    } finally {
      this.#waiters.delete(waiter);
      if (this.#waiters.size === 0) this.#listen("removeEventListener");
    }
    const text = `${subject} has not ended after ${limits.timeout} ms. It goes on.`;
    throw new BrokerError("Timeout", text, { retryable: true, details });
  }

  #listen(method: "addEventListener" | "removeEventListener"): void {
    this.#broker[method]("changed", this.#changed);
    this.#broker[method]("close", this.#wakeAll);
    clearInterval(this.#poll);
    if (this.#waiters.size > 0) this.#poll = outsideAngular(() => setInterval(this.#wakeAll, POLL));
  }

  readonly #wakeAll = (): void => {
    for (const waiter of this.#waiters.keys()) waiter.wake?.();
  };

  readonly #changed = (event: Event): void => {
    const { detail } = event as CustomEvent<BrokerEvents["changed"]>;
    if (!detail.queues.includes(this.#runs.name)) return;
    const subjects = particulars.get(detail)?.subjects?.filter((name) => name.startsWith("result:"));
    if (subjects?.length === 0) return;
    for (const [waiter, subject] of this.#waiters) if (subjects?.includes(subject) ?? true) waiter.wake?.();
  };
}
