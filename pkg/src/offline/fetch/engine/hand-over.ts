// Moves queued requests into the broker, exactly once, by the checkpoint that `src/outbox/verb/mod.rs` explains.
// A batch is offered here, committed there, then confirmed here. Nothing sends its requests in between, so a tab without the engine can cancel them.
// If the broker has no room for a request, the offer is withdrawn, and early attempts send it.
import type { Broker } from "../../../broker/index.js";
import { coalesced } from "../../../shared/coalesce.js";
import { isBrokerError, shown } from "../../../shared/errors.js";
import type { BrokerHooks, LastBatch, Offer, Staged } from "../../../broker/add-on.js";
import { resultOf } from "../../../shared/indexed-db.js";
import { marksOf, queuedMark } from "../database.js";
import { type Host, QUEUE, type Row } from "../host.js";
import { isFailed, isLeased, LARGE_BODY, type Listed, pauseLeft, type RequestRecord, sizeOf } from "../record.js";
import { moveOutcomes } from "./outcomes.js";

const BATCH = 64;
/** Milliseconds until a request that the broker could not take is offered again. */
const RETRY = 5_000;

/** The body of the message that takes the place of a lost request. */
const LOST = "The browser has lost the file that held a queued request. Make the request again if it has not arrived.";

/** `src/store/indexed_db/lost.rs` describes the fault. */
function isLost(error: unknown): boolean {
  const { name, message } = shown((error as Error | undefined)?.cause);
  return name === "NotReadableError" || (name === "NotFoundError" && message.includes("read large IndexedDB value"));
}

export class HandOver {
  /** By id. `until` is by `performance.now()`. */
  readonly problems: Map<string, { key: string | null; text: string; until: number }> = new Map();
  readonly #host: Host;
  readonly #broker: Broker;
  readonly #hook: BrokerHooks;
  readonly #pending: () => Promise<Row[]>;
  /** The revision of a batch that is confirmed. */
  #revision = 0;

  constructor(host: Host, broker: Broker, hook: BrokerHooks, pending: () => Promise<Row[]>) {
    this.#host = host;
    this.#broker = broker;
    this.#hook = hook;
    this.#pending = pending;
  }

  readonly run: () => Promise<void> = coalesced(async (): Promise<void> => {
    const failed = new Set([...this.problems].filter(([, { until }]) => until > performance.now()).map(([id]) => id));
    const { store } = this.#host;
    let limit = BATCH;
    let last: number | undefined;
    while (!this.#host.closed.aborted) {
      // The records must be read after this revision was confirmed.
      const revision = this.#revision;
      const records = await store.list();
      if (store.cache.hasDone) await moveOutcomes(store, this.#hook);
      // Later requests wait for the next run, where they share a batch.
      last ??= records.at(-1)?.order ?? 0;
      const batch = nextBatch(records, failed, last).slice(0, limit);
      if (batch.length === 0) break;
      await this.#relay(revision, batch).catch(async (error: unknown): Promise<void> => {
        // One request may be the cause, so each gets a try of its own.
        if (batch.length > 1) {
          limit = 1;
          return;
        }
        const problem = {
          text: `The engine can't take it yet. ${shown(error).message}`,
          until: performance.now() + RETRY,
        };
        for (const { id, key } of batch) {
          failed.add(id);
          this.problems.set(id, { ...problem, key });
        }
        // If this fails, it is repeated after the next offer.
        if (isBrokerError(error, "QuotaExceeded")) await this.#withdraw(batch).catch(() => {});
      });
    }
    for (const id of this.problems.keys()) if (!failed.has(id)) this.problems.delete(id);
  });

  /** Confirms the last batch, whose own tab may have died first. */
  readonly confirmLast: () => Promise<void> = coalesced(
    async (): Promise<void> => this.#confirm(await this.#hook.lastBatch()),
  );

  async #relay(revision: number, batch: Listed[]): Promise<void> {
    const entries: Offer[] = [];
    const offered = await this.#host.store.edit(
      "strict",
      batch,
      ({ record, stage }, { unrelayed }) => stage !== "relayed" && unrelayed.delete(queuedMark(record.id)),
    );
    // Another tab has begun to send one, or has relayed or cancelled it.
    if (offered.length < batch.length) return;
    for (const record of offered) {
      const staged = await this.#staged(record);
      if (staged.body === undefined) return;
      await this.#pause(record);
      entries.push({ key: record.order, staged, ...failureOf(record) });
    }
    await this.#confirm(await this.#hook.relayRequests(revision, entries));
  }

  /** Another tab's offer may still commit. `#confirm` then removes this mark too, and `sender` waits for an early attempt's end. */
  async #withdraw(batch: Listed[]): Promise<void> {
    await this.#host.store.edit(
      "relaxed",
      batch,
      ({ record, stage }, { unrelayed }) => stage === "offered" && unrelayed.put(null, queuedMark(record.id)),
    );
  }

  async #staged(record: RequestRecord): Promise<Staged> {
    const headers = record.mayBeApplied ? { ...record.failure, HttpAttempted: "true" } : record.failure;
    const options = { key: record.key, ...(headers && { headers }) };
    const staged = { format: 1, messageId: record.id, stagedAt: Date.now(), queue: QUEUE, options };
    try {
      return { ...staged, body: await this.#host.store.requestOf(record) };
    } catch (error) {
      if (!isLost(error)) throw error;
      return { ...staged, body: LOST, isForeign: true };
    }
  }

  /** Stores the pause that the last answer asked for. A `delay` would let later requests overtake this one. */
  async #pause(record: RequestRecord): Promise<void> {
    const left = pauseLeft(record);
    if (left > 0) await this.#hook.pause(QUEUE, new URL(record.request.url).origin, Date.now() + left);
  }

  async #confirm({ revision, ids }: LastBatch): Promise<void> {
    if (revision === this.#revision) return;
    const gone = new Set(
      await this.#host.store.write("strict", ids, async ({ requests, unrelayed }): Promise<string[]> => {
        for (const id of ids) unrelayed.delete(marksOf(id));
        const counts = await Promise.all(ids.map((id) => resultOf(requests.index("id").count(id))));
        return ids.filter((_, index) => counts[index] === 0);
      }),
    );
    // A message whose record is gone was cancelled or answered while its batch was being committed.
    for (const { messageId, key } of gone.size > 0 ? await this.#pending() : []) {
      if (gone.has(messageId))
        await this.#broker.cancel(QUEUE, { messageId, ...(key !== null && { key }) }, { running: true });
    }
    this.#revision = revision;
  }
}

function failureOf(record: RequestRecord): Pick<Offer, "failure"> {
  const { lastError: message, reason } = record;
  return isFailed(record) && message !== null && reason ? { failure: { message, reason } } : {};
}

/** The oldest requests that wait for no other. A large one goes alone, so that a lack of room for it holds up only its key. */
function nextBatch(records: Listed[], failed: ReadonlySet<string>, last: number): Listed[] {
  const blocked = new Set<string | null>();
  const ready = records.filter((record): boolean => {
    if (record.phase === "relayed" || record.order > last) return false;
    if (isLeased(record) || failed.has(record.id)) blocked.add(record.key);
    return !blocked.has(record.key);
  });
  const large = ready.findIndex(({ isLarge, request }) => isLarge || sizeOf(request) >= LARGE_BODY);
  return large < 0 ? ready : ready.slice(0, Math.max(1, large));
}
