// One call whose request is stored: it waits for its turn, makes the direct attempt, then removes or queues the request.
import { KEY_HEADER } from "../http/key.js";
import { markedQueued, queuedResponse } from "../http/queued.js";
import type { StoredRequest } from "../../shared/types/request.js";
import { BrokerError } from "../../shared/errors.js";
import { report } from "../../shared/unheard.js";
import { type Attempted, attempt, type Outgoing, responseOf, UNSENT } from "./attempt.js";
import { conclude } from "./conclude.js";
import type { Host } from "./host.js";
import { isLive } from "./leases.js";
import type { RequestRecord } from "./record.js";
import type { Added } from "./store.js";
import { supersede, supersedeIfDone } from "./supersede.js";

/** One call of `fetch` that matches. */
export interface Write extends Outgoing {
  key: string | null;
  /** What is known of its user beyond the request itself. */
  readonly owner: Pick<StoredRequest, "subject" | "user">;
  /** Its abort removes the request. It is the caller's, except with `keepAborted`. */
  readonly signal: AbortSignal;
  storedIn?: "database" | "journal";
  /** The direct attempt, once it has begun. */
  running?: Promise<Attempted>;
}

/** `waited` resolves when the option `wait` is over, or a caller with `keepAborted` has left. `leasedAt` is by `performance.now()`. */
export interface Stored extends Added {
  stored: StoredRequest;
  waited: Promise<void>;
  leasedAt: number;
}

export type Respond = (response: Response | Promise<Response>) => void;

type Changes = Partial<RequestRecord>;

/** What an update has found. A request is "kept" if it is stored or another tab has sent it, and otherwise "lost". */
type Fate = "kept" | "lost";

/** What the caller of a queued request gets. Never rejects. */
export async function answerQueued({ id, request, settings }: Write): Promise<Response> {
  try {
    if (settings.queuedResponse && !request.signal.aborted)
      return markedQueued(await settings.queuedResponse(request.clone(), id), id);
  } catch (error) {
    report("`queuedResponse` must return a Response", error, "The request is queued.");
  }
  return queuedResponse(id);
}

/**
 * The second half of a call. It ends in one of five ways:
 *
 * - Answered: the direct attempt has a final answer. The request is removed, and the caller gets the answer.
 * - Queued: there was no turn or no final answer. The request stays, and the caller gets "queued".
 * - Late: the attempt outlasts the option `wait`. The caller gets "queued", and the attempt goes on.
 * - Aborted: the request is removed, and the call rejects with the signal's reason.
 * - Lost: the stored request has been deleted. The caller gets any answer there is, or else StorageLost.
 */
export class StoredCall {
  readonly #host: Host;
  readonly #write: Write;
  readonly #added: Stored;
  readonly #respond: Respond;

  constructor(host: Host, write: Write, added: Stored, respond: Respond) {
    this.#host = host;
    this.#write = write;
    this.#added = added;
    this.#respond = respond;
  }

  /** Calls `respond` or rejects, and resolves when the lease is no longer needed. That may be long after `respond`. */
  async run(): Promise<void> {
    const write = this.#write;
    const { record, isFirst, waited } = this.#added;
    const { lease } = record;
    write.signal.addEventListener("abort", this.#forwardAbort);
    if (!isFirst) write.asked = undefined;
    if (!write.running && (isFirst || (await this.#getsTurn()))) this.#beginAttempt();

    const { running } = write;
    if (!running || !lease) return this.#settle(UNSENT);
    const attempted = await Promise.race([running, waited]);
    if (attempted === undefined) {
      const late = { lease: { ...lease, queuedAt: 0 } };
      const fate = await this.#update(late);
      if (fate === "kept" && !write.signal.aborted) return this.#endLate(late, running);
    }
    return this.#settle(await running);
  }

  /** Waits for the earlier direct attempts of its key. Returns false if the request has to be queued instead. */
  async #getsTurn(): Promise<boolean> {
    const { store } = this.#host;
    const { signal } = this.#write;
    const { record, waited } = this.#added;
    const givenUp = new Promise<true>((resolve): void => {
      void waited.then(() => resolve(true));
      signal.addEventListener("abort", () => resolve(true));
    });
    while (!signal.aborted && this.#holdsLease()) {
      const changed = store.cache.nextChange();
      const first = (await store.list().catch(() => [])).find(({ lane }) => lane === record.lane);
      if (first === undefined || store.cache.get(record.id)?.phase !== "direct") break;
      if (first.id === record.id) return true;
      if (await Promise.race([givenUp, changed])) break;
    }
    return false;
  }

  /** `intake` may have begun the attempt meanwhile, if the page was left. */
  #beginAttempt(): void {
    const write = this.#write;
    const maySend = (): boolean => this.#holdsLease() && !write.signal.aborted && !this.#host.closed.aborted;
    write.running ??= attempt(write, this.#added.stored, maySend);
  }

  /** Ends a call whose attempt is over, or was never made. */
  async #settle(attempted: Attempted): Promise<void> {
    await this.#rejectIfAborted();
    const { answer, isFinal } = attempted;
    await supersedeIfDone(this.#host, this.#added.record, answer);
    if (answer && isFinal && (await this.#remove(durabilityOfRemoval(answer))))
      return this.#endAnswered(attempted, answer.response);

    // A request that could not be removed is queued despite its answer. If the caller saw a refusal, it might submit it a second time.
    const changes = await this.#conclude(isFinal ? attempted : { changes: attempted.changes });
    const fate = await this.#update(changes);
    if (fate === "lost") return this.#endLost(attempted);
    await this.#rejectIfAborted();
    // This frees the connection of an answer that nothing will read.
    if (!isFinal) this.#write.abort.abort();
    this.#respondQueued(changes);
  }

  #endAnswered(attempted: Attempted, response: Response): void {
    const { signal, request, form } = this.#write;
    signal.throwIfAborted();
    // The caller may abort the body.
    request.signal.addEventListener("abort", this.#forwardAbort);
    form?.onAnswer(this.#added.stored, response);
    this.#respond(responseOf(attempted));
  }

  async #endLate(late: Changes, running: Promise<Attempted>): Promise<void> {
    this.#respondQueued(late);
    const changes = await this.#conclude(await running);
    if (changes.isDone) await supersede(this.#host, this.#added.record).catch(() => {});
    await this.#host.store.update(this.#added.record, changes);
    this.#write.abort.abort();
  }

  #endLost(attempted: Attempted): void {
    this.#write.signal.throwIfAborted();
    if (attempted.answer === undefined)
      throw new BrokerError("StorageLost", "The request got no answer, and its stored copy has been deleted.");
    this.#respond(responseOf(attempted));
  }

  #respondQueued(changes: Changes): void {
    const { record, stored } = this.#added;
    this.#write.signal.removeEventListener("abort", this.#forwardAbort);
    this.#host.queued({ ...record, ...changes, request: stored });
    this.#respond(answerQueued(this.#write));
  }

  async #rejectIfAborted(): Promise<void> {
    const { signal } = this.#write;
    // A request that can't be removed will be sent, so its caller gets "queued".
    if (signal.aborted && (await this.#remove("strict"))) throw signal.reason;
  }

  /** Passes the caller's abort on to the direct attempt. */
  readonly #forwardAbort = (): void => this.#write.abort.abort(this.#write.request.signal.reason);

  #holdsLease(): boolean {
    const { record, leasedAt } = this.#added;
    return record.lease !== undefined && !this.#write.left.aborted && isLive(record.lease, leasedAt);
  }

  #conclude(attempted: Attempted): Promise<Changes> {
    return conclude(this.#write.settings, this.#added.record, attempted);
  }

  /** A request without a lease was stored as queued, and needs no update. */
  async #update(changes: Changes): Promise<Fate> {
    const { store } = this.#host;
    const { record } = this.#added;
    if (record.lease === undefined || (await store.update(record, changes))) return "kept";
    // After the end of the lease, a missing request has been sent by another tab.
    // If the clock has jumped ahead and back, only `tries` shows that end.
    return (this.#holdsLease() && !store.cache.get(record.id)?.tries) || store.database.isDeleted ? "lost" : "kept";
  }

  /** Returns whether it has removed the request. */
  async #remove(durability: IDBTransactionDurability): Promise<boolean> {
    const removed = await this.#host.store.remove([this.#added.record], durability).catch(() => []);
    return removed.length > 0;
  }
}

/** If a power failure undoes a relaxed removal, the request is repeated with its key, as after a lost response. */
function durabilityOfRemoval({ response, call }: NonNullable<Attempted["answer"]>): IDBTransactionDurability {
  const isRepeatable = response.ok && new Headers(call.init.headers).has(KEY_HEADER);
  return isRepeatable ? "relaxed" : "strict";
}
