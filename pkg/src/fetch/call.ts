// One call whose request is stored: it waits for its turn, makes the direct attempt, then removes or queues the request.
import { KEY_HEADER } from "../http/key.js";
import { markedQueued, queuedResponse } from "../http/queued.js";
import type { StoredRequest } from "../types/http.js";
import { BrokerError } from "../util/errors.js";
import { report } from "../util/unheard.js";
import { type Attempted, attempt, type Outgoing, responseOf, UNSENT } from "./attempt.js";
import { conclude } from "./conclude.js";
import type { Host } from "./host.js";
import { isLive } from "./leases.js";
import type { RequestRecord } from "./record.js";
import type { Added } from "./store.js";

/** One call of `fetch` that matches. */
export interface Write extends Outgoing {
  readonly key: string | null;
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

/** Calls `respond` or rejects, and resolves when the lease is no longer needed. That may be long after `respond`. */
export async function runCall(host: Host, write: Write, added: Stored, respond: Respond): Promise<void> {
  const { store } = host;
  const { abort, left, settings, signal, request } = write;
  const { record, stored, waited, leasedAt } = added;
  const { lease } = record;
  const holds = (): boolean => lease !== undefined && !left.aborted && isLive(lease, leasedAt);
  const onAbort = (): void => abort.abort(request.signal.reason);
  signal.addEventListener("abort", onAbort);

  const respondQueued = (changes: Partial<RequestRecord>): void => {
    signal.removeEventListener("abort", onAbort);
    host.queued({ ...record, ...changes, request: stored });
    respond(answerQueued(write));
  };
  /** Returns false if the request is lost. After the end of the lease, a missing one has been sent by another tab. */
  const update = async (changes: Partial<RequestRecord>): Promise<boolean> =>
    lease === undefined || (await store.update(record, changes)) || (!holds() && !store.database.isDeleted);
  const remove = async (durability?: IDBTransactionDurability): Promise<boolean> =>
    (await store.remove([record], durability).catch(() => [])).length > 0;
  const rejectIfAborted = async (): Promise<void> => {
    // A request that can't be removed will be sent, so its caller gets "queued".
    if (signal.aborted && (await remove())) throw signal.reason;
  };

  let attempted = UNSENT;
  if (!write.running && (added.isFirst || (await getsTurn(host, added, signal, holds))))
    write.running ??= attempt(write, stored, () => holds() && !signal.aborted && !host.closed.aborted);
  const { running } = write;
  if (running && lease) {
    const late = { lease: { ...lease, queuedAt: 0 } };
    if ((await Promise.race([running, waited])) === undefined && (await update(late)) && !signal.aborted) {
      respondQueued(late);
      await store.update(record, await conclude(settings, record, await running));
      return abort.abort();
    }
    attempted = await running;
  }
  await rejectIfAborted();
  const response = attempted.answer?.response;
  // If a power failure undoes this removal, the request is repeated with its key, as after a lost response.
  const isRepeatable = response?.ok && new Headers(attempted.answer?.call.init.headers).has(KEY_HEADER);
  if (response && attempted.isFinal && (await remove(isRepeatable ? "relaxed" : "strict"))) {
    signal.throwIfAborted();
    // The caller may abort the body.
    request.signal.addEventListener("abort", onAbort);
    write.form?.onAnswer(stored, response);
    return respond(responseOf(attempted));
  }
  // A request that could not be removed is queued despite its answer. If the caller saw a refusal, it might submit it a second time.
  const changes = await conclude(settings, record, attempted.isFinal ? attempted : { changes: attempted.changes });
  if (!(await update(changes))) {
    signal.throwIfAborted();
    if (response === undefined)
      throw new BrokerError("StorageLost", "The request got no answer, and its stored copy has been deleted.");
    return respond(responseOf(attempted));
  }
  await rejectIfAborted();
  // This frees the connection of an answer that nothing will read.
  if (!attempted.isFinal) abort.abort();
  respondQueued(changes);
}

/** Waits for the earlier direct attempts of its key. Returns false if the request has to be queued instead. */
async function getsTurn(
  { store }: Host,
  { record, waited }: Stored,
  signal: AbortSignal,
  holds: () => boolean,
): Promise<boolean> {
  const givenUp = new Promise<true>((resolve): void => {
    void waited.then(() => resolve(true));
    signal.addEventListener("abort", () => resolve(true));
  });
  while (!signal.aborted && holds()) {
    const changed = store.cache.nextChange();
    const first = (await store.list().catch(() => [])).find(({ lane }) => lane === record.lane);
    if (first === undefined || store.cache.get(record.id)?.phase !== "direct") break;
    if (first.id === record.id) return true;
    if (await Promise.race([givenUp, changed])) break;
  }
  return false;
}
