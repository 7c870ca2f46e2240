// `broker.outcome`. Each call reads its own outcome, and reads it again when the watcher of its queue wakes it.
import { type Core, openRaw } from "../client/core.js";
import { groupOptions } from "../client/outgoing.js";
import type { Views } from "../types/broker.js";
import type { Outcome } from "../types/outcomes.js";
import { text } from "../../shared/check.js";
import { BrokerError, invalid, reading } from "../../shared/errors.js";
import { sleep } from "../../shared/waiting.js";
import { outsideAngular } from "../../shared/zones.js";
import { resultOf } from "../../shared/indexed-db.js";
import { openExisting } from "../../shared/opening.js";
import { POLL, type Waiter, waitFor } from "./wait-for.js";
import { fetchDatabase } from "../../shared/databases.js";
import type { EarlyOutcome, Particulars } from "../hooks/hooks.js";

/** So many calls are all woken by a change that names one of them. For more, the watcher reads which messages have ended, and wakes only their calls. */
const FEW = 4;
/** Milliseconds between two such reads, which would otherwise follow every commit of a busy queue. */
const PACE = 50;
/** Within so many milliseconds, the watcher checks that the messages of new calls exist. That scans the queue. */
const GRACE = 1_000;

interface Call extends Waiter {
  readonly messageId: string;
  isChecked?: boolean;
  /** Its message is neither staged nor pending. */
  isUnknown?: boolean;
  /** Its last read came after the watcher had a `stamp`, so the watcher will see an outcome that the read has missed. */
  isFollowed?: boolean;
}

/** The calls that wait on one queue. `news` aborts when the queue changes, and `over` when the last call ends. */
interface Watcher {
  readonly calls: Set<Call>;
  news: AbortController;
  readonly over: AbortController;
  isChecking?: boolean;
  /** While there are many calls: from where on the outcomes are new. */
  stamp?: Promise<number | undefined> | undefined;
}

export class OutcomeWaits {
  readonly #core: Core;
  readonly #views: Pick<Views, "outcomes">;
  readonly #watchers = new Map<string, Watcher>();

  constructor(core: Core, views: Pick<Views, "outcomes">) {
    this.#core = core;
    this.#views = views;
  }

  async wait<R>(name: unknown, id: unknown, given: unknown): Promise<Outcome<R>> {
    if (id === undefined) throw invalid("messageId", "is missing: call outcome(queue, messageId)");
    const [queue, messageId, limits] = reading(
      () => [text(name, "queue"), text(id, "messageId"), groupOptions(given)] as const,
    );
    const call: Call = { messageId: messageId.toLowerCase() };
    const leave = this.#join(queue, call);
    const read = async (): Promise<Outcome<R> | undefined> => {
      const { isUnknown } = call;
      const stamp = this.#stampOf(queue);
      call.isFollowed = stamp !== undefined && (await stamp) !== undefined;
      const found = await this.#views.outcomes<R>(queue, { messageId }).first();
      if (found !== undefined || !isUnknown) return found;
      throw invalid(
        "messageId",
        "names no message that is staged or pending in this queue, and no outcome that it still keeps",
      );
    };
    const outcome = await waitFor(this.#core, call, read, limits).finally(leave);
    if (outcome !== undefined) return outcome;
    const { timeout } = limits;
    throw new BrokerError("Timeout", `The message ${JSON.stringify(messageId)} has no outcome after ${timeout} ms.`, {
      retryable: true,
      details: { queue, messageId, timeout },
    });
  }

  changed(queues: readonly string[], subjects: Particulars["subjects"]): void {
    const isNamed = ({ messageId }: Call): boolean => subjects?.includes(messageId) ?? true;
    for (const queue of queues) {
      const watcher = this.#watchers.get(queue);
      if (watcher && (watcher.calls.size > FEW || [...watcher.calls].some(isNamed))) watcher.news.abort();
    }
  }

  /** The next read of each call rejects. */
  close(): void {
    for (const { calls } of this.#watchers.values()) for (const call of calls) call.wake?.();
  }

  /** Returns the function that removes the call again. */
  #join(queue: string, call: Call): () => void {
    const watcher = this.#watchers.get(queue) ?? {
      calls: new Set(),
      news: new AbortController(),
      over: new AbortController(),
    };
    this.#watchers.set(queue, watcher);
    if (watcher.calls.add(call).size === 1) void this.#watch(queue, watcher);
    if (!watcher.isChecking) void this.#check(queue, watcher);
    return (): void => {
      watcher.calls.delete(call);
      if (watcher.calls.size > 0) return;
      this.#watchers.delete(queue);
      watcher.over.abort();
      watcher.news.abort();
    };
  }

  /** Finds the calls that would wait for ever. */
  async #check(queue: string, watcher: Watcher): Promise<void> {
    const unchecked = (): Call[] => [...watcher.calls].filter(({ isChecked }) => !isChecked);
    for (watcher.isChecking = true; unchecked().length > 0;) {
      const calls = unchecked();
      await outsideAngular(() => sleep(GRACE, watcher.over.signal));
      const ids = calls.filter((call) => watcher.calls.has(call)).map(({ messageId }) => messageId);
      // If the queue can't be listed, the messages may be in it.
      const unknown = new Set(ids.length > 0 ? await this.#notPending(queue, ids).catch(() => []) : []);
      for (const call of calls) {
        Object.assign(call, { isChecked: true, isUnknown: unknown.has(call.messageId) });
        if (call.isUnknown) call.wake?.();
      }
    }
    watcher.isChecking = false;
  }

  async #notPending(queue: string, ids: string[]): Promise<string[]> {
    // Requests move from there into the broker, so that is read first.
    const others = await notInFetchEntry(this.#core.name, queue, ids);
    return openRaw(this.#core).notPending(queue, others);
  }

  #stampOf(queue: string): Watcher["stamp"] {
    const watcher = this.#watchers.get(queue);
    if (watcher === undefined || watcher.calls.size <= FEW) return watcher?.stamp;
    watcher.stamp ??= this.#endedSince(queue, undefined).then((ended) => ended?.[1]);
    return watcher.stamp;
  }

  /** After a failure all calls read for themselves, and report it if it lasts. */
  async #endedSince(queue: string, stamp: number | undefined): Promise<[string[], number] | undefined> {
    try {
      return await openRaw(this.#core).endedSince(queue, stamp);
    } catch {
      return undefined;
    }
  }

  async #watch(queue: string, watcher: Watcher): Promise<void> {
    const { calls, over } = watcher;
    while (calls.size > 0) {
      await sleep(POLL, watcher.news.signal);
      watcher.news = new AbortController();
      const stamp = calls.size > FEW ? await watcher.stamp : undefined;
      const ended = stamp === undefined ? undefined : await this.#endedSince(queue, stamp);
      watcher.stamp = ended && Promise.resolve(ended[1]);
      const ids = ended && new Set(ended[0]);
      for (const call of calls) if (!call.isFollowed || (ids?.has(call.messageId) ?? true)) call.wake?.();
      if (ids !== undefined) await sleep(PACE, over.signal);
    }
  }
}

/** Those of the ids for which the database of the offline fetch has neither a request nor an outcome. */
async function notInFetchEntry(broker: string, queue: string, ids: string[]): Promise<string[]> {
  const database = queue === "requests" ? await openExisting(fetchDatabase(broker)) : undefined;
  if (database === undefined) return ids;
  try {
    const transaction = database.transaction(["requests", "done"]);
    const requests = transaction.objectStore("requests").index("id");
    const counts = Promise.all(ids.map((id) => resultOf(requests.count(id))));
    const [found, done] = await Promise.all([
      counts,
      resultOf<EarlyOutcome[]>(transaction.objectStore("done").getAll()),
    ]);
    return ids.filter((id, index) => found[index] === 0 && !done.some((outcome) => outcome.id === id));
  } finally {
    database.close();
  }
}
