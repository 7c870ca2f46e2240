// Rows on their way out: what the wasm side gives in columns, as the objects that the application sees.
import { reasonField } from "../util/reasons.js";
import { unpack } from "./blobs.js";
import { repeatOf, takeSeries } from "./series.js";
import type { DropCause } from "../types/archive.js";
import type { Batch, RawDelayed, RawEndpoint, RawOutcome, RawPending, RawStats, RawTransmissionRow } from "../wasm/raw.js";
import { inTurns } from "../util/turns.js";
import type { DelayedMessage } from "../types/delayed.js";
import type { Outcome } from "../types/outcomes.js";
import type { PendingMessage } from "../types/pending.js";
import type { BrokerStats, ConversationEndpoint, FailedMessage, Message, TransmissionRow } from "../types/messages.js";

/** A row's status. */
export const MessageStatus = {
  /** Received, and kept until its side ENDs. */
  RetainedReceived: 0,
  /** Waits to be received. */
  Ready: 1,
  /** Something before it has not arrived yet. */
  NotYetComplete: 2,
  /** A copy of what was sent, kept until its side ENDs. */
  RetainedSent: 3,
  /** Only in the archive: its side tried to send it, and the broker dropped it without a confirmed delivery. `cause` says why. */
  Undelivered: 4,
} as const;

const DIGITS = /* @__PURE__ */ Uint8Array.from("0123456789abcdef", (digit) => digit.charCodeAt(0));
/** Where each of a UUID's 16 bytes stands in its text. */
const PLACES = [0, 2, 4, 6, 9, 11, 14, 16, 19, 21, 24, 26, 28, 30, 32, 34];
/** Hyphens, between which the digits are written: a text that is put together piece by piece would be twenty strings. */
const codes = /* @__PURE__ */ Array.from({ length: 36 }, () => 0x2d);

/** Every UUID as text. */
export function idTexts(ids: Uint8Array): string[] {
  const texts: string[] = [];
  for (let row = 0; 16 * row < ids.length; row++) texts.push(idText(ids, row));
  return texts;
}

/** The row's UUID as text. */
export function idText(ids: Uint8Array, row: number): string {
  for (let at = 0; at < 16; at++) {
    const byte = ids[16 * row + at] as number;
    const place = PLACES[at] as number;
    codes[place] = DIGITS[byte >> 4] as number;
    codes[place + 1] = DIGITS[byte & 15] as number;
  }
  return String.fromCharCode.apply(null, codes);
}

export const dateOrNull = (time: number | null | undefined): Date | null => (time == null ? null : new Date(time));

/** What the error queue says of a message in headers. */
function failureHeaders({ queue, name, message, stack, endpoint, at, attempts }: NonNullable<Batch["failed"]>): Record<string, string> {
  return {
    "ExceptionInfo.ExceptionType": name,
    "ExceptionInfo.Message": message,
    "ExceptionInfo.StackTrace": stack,
    FailedQ: queue,
    TimeOfFailure: new Date(at).toISOString(),
    ProcessingEndpoint: endpoint,
    Retries: String(Math.max(0, attempts - 1)),
  };
}

/** The messages that were on hold, or waiting for their `after`, when they were read. */
export const stuck: WeakSet<Message> = /* @__PURE__ */ new WeakSet();

/** Appends a batch's rows to `rows`. */
export function expandInto(rows: Message[], batch: Batch): void {
  const failure = batch.failed && failureHeaders(batch.failed);
  const { count, types, validations, times, headers, bodies, packings } = batch;
  for (let index = 0; index < count; index++) {
    const row = batch.reverse === true ? count - 1 - index : index;
    const own = headers == null && failure === undefined ? {} : { ...headers?.[row], ...failure };
    rows.push({
      status: batch.status,
      priority: batch.priority,
      queuingOrder: batch.order + row,
      conversationGroupId: batch.groupId,
      conversationHandle: batch.handle,
      conversationId: batch.conversationId,
      messageSequenceNumber: batch.sequence + row,
      serviceName: batch.serviceName,
      serviceContractName: batch.contract,
      messageTypeName: typeof types === "string" ? types : types[row] as string,
      validation: typeof validations === "string" ? validations : validations[row] as Message["validation"],
      messageId: idText(batch.ids, row),
      messageEnqueueTime: new Date(typeof times === "number" ? times : times[row] as number),
      scheduledFor: headers == null ? null : takeSeries(own),
      headers: own,
      key: batch.key,
      body: packings === null ? bodies[row] : unpack(bodies[row], packings[row]),
      attempts: row === 0 ? batch.attempts : 0,
      retryAt: row === 0 ? dateOrNull(batch.retryAt) : null,
      lastError: row === 0 ? batch.lastError : null,
    });
    if (row === 0) Object.assign(rows.at(-1) as Message, reasonField(batch, batch.isOnHold ? own : undefined));
    if (row === 0 && (batch.isOnHold || batch.isBlocked)) stuck.add(rows.at(-1) as Message);
  }
}

export const expand = (batches: readonly Batch[]): Message[] | Promise<Message[]> => inTurns(batches, expandInto);

function rowsOf(batch: Batch): Message[] {
  const rows: Message[] = [];
  expandInto(rows, batch);
  return rows;
}

/** The failed messages among these. */
export function expandFailed(batches: readonly Batch[]): FailedMessage[] | Promise<FailedMessage[]> {
  return inTurns(batches, (rows: FailedMessage[], batch) => {
    const { failed } = batch;
    if (failed === undefined) return;
    const more = {
      failedQueue: failed.queue, exceptionType: failed.name, exceptionMessage: failed.message, stackTrace: failed.stack,
      timeOfFailure: new Date(failed.at), retries: Math.max(0, failed.attempts - 1), attempts: failed.attempts,
    };
    for (const row of rowsOf(batch)) rows.push(Object.assign(row, more));
  });
}

export function pendingMessage(raw: RawPending): PendingMessage {
  const { messageId, key, body, packing, headers, state = "ready", attempts = 0, lastError = null, reason, dueAt, running = false, blockedBy = null } = raw;
  const { mayBeApplied = false, priority = 5, unordered, onHold = false, returned = false } = raw;
  // A live list keeps `raw`, and the application may change its row.
  const after = raw.after?.map((awaited) => ({ ...awaited, messageIds: [...awaited.messageIds] })) ?? [];
  const own = { ...headers };
  const repeat = repeatOf(own);
  takeSeries(own);
  return {
    messageId, key, body: unpack(body, packing), headers: own, repeat, state, attempts, lastError, dueAt: dateOrNull(dueAt), running, blockedBy, mayBeApplied, progress: null,
    conversationHandle: raw.conversationHandle ?? null, messageTypeName: raw.messageTypeName ?? "DEFAULT",
    after, priority, ordered: !unordered, onHold, returned, expiresAt: dateOrNull(raw.expiresAt), timeToLive: raw.timeToLive ?? null,
    ...reasonField({ lastError, reason }, state === "failed" ? { ...headers } : undefined),
  };
}

const DETAILS = { done: "result", failed: "error", cancelled: "mayBeApplied", replaced: "by" } as const;

/** `body` is its decoded detail. */
export function outcomeRow<R>({ messageId, key, at, state, body, packing }: RawOutcome & { body: unknown }): Outcome<R> {
  return { messageId, key, at: new Date(at), state, [DETAILS[state]]: unpack(body, packing) } as Outcome<R>;
}

export type ArchiveRow = Message & { archivedAt: Date; queue: string; fromService: string; cause: DropCause | null };

export function expandArchive(batches: readonly Batch[]): ArchiveRow[] | Promise<ArchiveRow[]> {
  return inTurns(batches, (rows: ArchiveRow[], batch) => {
    for (const row of rowsOf(batch)) rows.push(Object.assign(row, { archivedAt: new Date(batch.archivedAt ?? 0), queue: batch.queue ?? "", fromService: batch.fromService ?? "", cause: batch.cause ?? null }));
  });
}

export function endpoint(raw: RawEndpoint): ConversationEndpoint {
  return { ...raw, lifetime: dateOrNull(raw.lifetime), dialogTimer: dateOrNull(raw.dialogTimer), createdAt: new Date(raw.createdAt) };
}

export function transmissionRow({ packing, id, headers, ...raw }: RawTransmissionRow): TransmissionRow {
  return { messageId: idText(id as Uint8Array, 0), ...raw, headers: { ...headers as Record<string, string> }, enqueueTime: new Date(raw.enqueueTime), nextAttempt: dateOrNull(raw.nextAttempt), body: unpack(raw.body, packing) };
}

export function brokerStats({ breakers: [store = "disarmed", fetch = "disarmed", dispatch = "disarmed"], ...raw }: RawStats, activations: number): BrokerStats {
  const breakers = { store, fetch, dispatch };
  return { ...raw, activations, oldestReady: dateOrNull(raw.oldestReady), oldestTransmission: dateOrNull(raw.oldestTransmission), breakers };
}

export function delayedMessage({ properties, headers, packing, retries, time, body, messageId, destination }: RawDelayed): DelayedMessage {
  return { messageId, destination, time: new Date(time), headers: { ...headers }, properties: Object.fromEntries(properties), body: unpack(body, packing), numberOfRetries: retries };
}
