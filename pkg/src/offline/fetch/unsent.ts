// `unsent`: the engine's pending messages, followed by the requests that it does not have yet.
import type { StoredRequest } from "../../shared/types/request.js";
import type { Live } from "../../broker/index.js";
import type { Row } from "./host.js";
import { liveValue, type SetValue } from "./live-value.js";
import { isBacklog, isFailed, isRelayed, type Listed, type RequestRecord } from "./record.js";
import type { RequestStore } from "./store.js";
import { AS_SUPERSEDED } from "./supersede.js";

/** What one read has found. */
export interface Found {
  records: Listed[];
  /** Read after `records`, so that a request that is relayed meanwhile is in at least one. Undefined without the engine. */
  pending: Row[] | undefined;
  /** Why the engine does not take a request, if so. */
  problemOf(id: string): string | undefined;
  /** `forms` may store the server's words apart. */
  withQuote: ((row: Row) => Row) | undefined;
}

export class Unsent {
  readonly live: Live<Row[]>;
  isUsed = false;
  readonly #set: SetValue<Row[]>;
  readonly #store: RequestStore;
  /** By id, the requests with their bodies, so that a large one is read once. */
  #requests = new Map<string, StoredRequest>();
  /** Queued by this page since the last read began, which may therefore lack them. */
  #added: Listed[] = [];
  #rows: Row[] | undefined;
  #signature: string | undefined;

  constructor(store: RequestStore, closed: AbortSignal) {
    this.#store = store;
    [this.live, this.#set] = liveValue(closed, (): void => {
      this.isUsed = true;
    });
  }

  /** Lists a request before its caller learns that it is queued. */
  add(record: RequestRecord): void {
    const listed: Listed = { ...record, phase: record.lease ? "sending" : "queued" };
    const rows = this.#rows;
    this.#added.push(listed);
    if (rows === undefined || rows.some(({ messageId }) => messageId === record.id)) return;
    const first = rows.find(({ key, state }) => key === record.key && state !== "failed");
    rows.push(rowOf(listed, first?.messageId ?? null));
    this.#signature = undefined;
    this.#set([...rows]);
  }

  /** Never rejects. */
  async update(read: () => Promise<Found>): Promise<void> {
    this.#added = [];
    try {
      const { records, pending, problemOf, withQuote = (row: Row): Row => row } = await read();
      const requests = new Map<string, StoredRequest>();
      const others: Listed[] = [];
      for (const record of records.filter((each) => isBacklog(each) && !(pending && isRelayed(each)))) {
        const { id } = record;
        // A request whose body is unreadable, or only in the engine, is listed without it.
        const request = this.#requests.get(id) ?? (await this.#store.requestOf(record).catch(() => record.request));
        if (!request && !isRelayed(record)) {
          // It may have been sent or cancelled since the read, by a tab whose notification is still under way.
          this.#store.cache.verify();
          await this.#store.list();
          if (!this.#store.cache.get(id)) continue;
        }
        // A read that has failed is repeated.
        if (request !== record.request) requests.set(id, request ?? record.request);
        others.push({ ...record, request: request ?? record.request });
      }
      this.#requests = requests;
      const superseded = new Set(records.filter(({ request }) => request.superseded).map(({ id }) => id));
      const rows = joined(pending ?? [], [...others, ...this.#added], problemOf).map(withQuote);
      this.#publish(rows.map((row) => (superseded.has(row.messageId) ? { ...row, ...AS_SUPERSEDED } : row)));
    } catch (error) {
      this.#publish(undefined, error);
    }
  }

  #publish(rows: Row[] | undefined, error?: unknown): void {
    // A request's body never changes.
    const signature = JSON.stringify([rows?.map(({ body: _, ...row }) => row), String(error)]);
    if (signature === this.#signature) return;
    this.#rows = rows;
    this.#signature = signature;
    // The application may sort or change its list.
    this.#set(rows && [...rows], error);
  }
}

/** The rows, followed by one for each record that they lack. */
function joined(known: Row[], records: Listed[], problemOf: Found["problemOf"]): Row[] {
  const rows = new Map<string, Row>();
  const firstOfKey = new Map<string | null, string>();
  const add = (row: Row): void => {
    rows.set(row.messageId, row);
    if (row.state !== "failed" && !firstOfKey.has(row.key)) firstOfKey.set(row.key, row.messageId);
  };
  known.forEach(add);
  for (const record of records)
    if (!rows.has(record.id)) add(rowOf(record, firstOfKey.get(record.key) ?? null, problemOf(record.id)));
  return [...rows.values()];
}

function rowOf(record: Listed, blockedBy: string | null, problem?: string): Row {
  const { id: messageId, key, request: body, failure: headers = {}, phase, mayBeApplied, lastError } = record;
  const running = phase === "sending" && blockedBy === null;
  const row = {
    messageId,
    conversationHandle: null,
    messageTypeName: "DEFAULT",
    key,
    body,
    headers,
    running,
    progress: null,
    dueAt: null,
    after: [],
    priority: 5,
    ordered: true,
    onHold: false,
    returned: false,
    expiresAt: null,
    timeToLive: null,
    repeat: null,
    ...(lastError !== null && record.reason && { reason: { ...record.reason } }),
  };
  if (isFailed(record)) return { ...row, state: "failed", attempts: 1, blockedBy: null, mayBeApplied, lastError };
  const reasons = [lastError, problem ?? (record.answer && "It waits for the engine to load.")]
    .filter(Boolean)
    .join(" ");
  const text = reasons || (running || blockedBy ? null : "It waits for a tab to send it.");
  return {
    ...row,
    state: "ready",
    attempts: 0,
    blockedBy,
    mayBeApplied: mayBeApplied || isRelayed(record),
    lastError: text,
    ...(text !== null && lastError === null && { reason: { kind: "waiting" } }),
  };
}
