// The rows of a timeline, made from the rows of the broker's views.
import type { ArchiveRow } from "../../body/messages.js";
import { type DelayedMessage, type Message, MessageStatus, SystemMessage, type TransmissionRow } from "../../index.js";
import type { Side } from "../conversations.js";
import { type Failure, isOutgoing } from "../failures.js";
import { typeName } from "../format.js";

/** One message can be stored in several places. The status that comes first here tells most about it. */
export const STATUSES = [
  "Failed",
  "On hold",
  "Retrying",
  "Ready",
  "Early",
  "In transmission",
  "Never read",
  "Received",
  "Sent",
  "Delayed",
  "Timer",
  "Lifetime",
  "Ended",
] as const;

/** A message, a timer, the end of the lifetime, or the end of a side. */
export interface Step {
  /** A message's id, or else a name that is unique in the timeline. */
  id: string;
  type: string;
  status: (typeof STATUSES)[number];
  from: string;
  to: string;
  /** When it was sent, or when it is due. Null if the broker no longer knows. */
  time: Date | null;
  conversationId: string;
  messageId?: string;
  /** Where it is stored, or where it has failed. */
  queue?: string;
  queuingOrder?: number;
  storedAs?: "retained" | "archived";
  attempts?: number;
  retryAt?: Date | null;
  lastError?: string | null;
  stackTrace?: string;
  headers?: Record<string, string>;
  body?: unknown;
}

/** An endpoint as a timeline needs it. `far` is what the other column is called. */
export interface Party {
  own: string;
  far: string;
  handle: string;
  conversationId: string;
}

/** What the error queue adds to a message's own headers. */
const FAILURE_HEADER = /^(ExceptionInfo\..*|FailedQ|TimeOfFailure|ProcessingEndpoint|Retries)$/;
const { NotYetComplete, Ready, RetainedReceived, RetainedSent } = MessageStatus;
/** By `Message.status`. */
const STORED = ["Received", "Ready", "Early", "Sent"] as const;

/** An endpoint gets one Error, which the timeline may know from its row and from the endpoint. */
const errorId = (handle: string): string => `${handle}/error`;

function stored(row: Message, from: string, queue: string): Step {
  const { messageId, messageTypeName, conversationId, queuingOrder, headers, body } = row;
  const isError = messageTypeName === SystemMessage.Error && row.status !== RetainedSent;
  return {
    id: isError ? errorId(row.conversationHandle) : messageId,
    type: typeName(messageTypeName),
    status: STORED[row.status],
    from: messageTypeName === SystemMessage.DialogTimer ? row.serviceName : from,
    to: row.serviceName,
    time: row.messageEnqueueTime,
    conversationId,
    messageId,
    queue,
    queuingOrder,
    headers,
    body,
  };
}

export function ofQueue(row: Message, { own, far }: Party, side: Side): Step {
  const step = stored(row, row.status === RetainedSent ? own : far, side.queue ?? "");
  if (row.status === RetainedReceived || row.status === RetainedSent) return { ...step, storedAs: "retained" };
  const { attempts, retryAt, lastError } = row;
  if (lastError === null) return step;
  const status = retryAt === null && side.isOnHold ? "On hold" : "Retrying";
  return { ...step, status, attempts, retryAt, lastError };
}

export function ofArchive(row: ArchiveRow): Step {
  const step = stored(row, row.fromService, row.queue);
  return {
    ...step,
    storedAs: "archived",
    ...((row.status === Ready || row.status === NotYetComplete) && { status: "Never read" }),
  };
}

export function ofTransmission(row: TransmissionRow, { conversationId }: Party, from: string, side: Side): Step {
  return {
    id: row.messageId,
    type: typeName(row.messageType),
    status: "In transmission",
    from,
    to: row.toService,
    time: row.enqueueTime,
    conversationId,
    messageId: row.messageId,
    attempts: row.attempts,
    retryAt: row.nextAttempt,
    // The row's own status would say "no route" although another tab has one.
    lastError: side.transmission?.error ?? null,
    headers: row.headers,
    body: row.body,
  };
}

export function ofDelayed(row: DelayedMessage, { own, far, conversationId }: Party): Step {
  const { messageId, time, headers, body } = row;
  const type = row.properties["messageType"] ?? "DEFAULT";
  return { id: messageId, type, status: "Delayed", from: own, to: far, time, conversationId, messageId, headers, body };
}

export function ofFailure(row: Failure, body: unknown, { own, far, conversationId }: Party): Step {
  return {
    id: row.messageId,
    type: typeName(row.messageTypeName),
    status: "Failed",
    from: isOutgoing(row) ? own : far,
    to: isOutgoing(row) ? far : own,
    time: row.messageEnqueueTime,
    conversationId,
    messageId: row.messageId,
    queue: row.failedQueue,
    attempts: row.attempts,
    lastError: row.exceptionMessage,
    stackTrace: row.stackTrace,
    headers: Object.fromEntries(Object.entries(row.headers).filter(([name]) => !FAILURE_HEADER.test(name))),
    body,
  };
}

/** What an endpoint's record knows without any row: its Error, and its timers. */
export function ofEndpoint({ error, timers }: Side, { own, far, handle, conversationId }: Party): Step[] {
  const steps = timers.map(([name, at]): Step => {
    const id = `${handle}/timer/${name}`;
    return { id, type: name || "Timer", status: "Timer", from: own, to: own, time: new Date(at), conversationId };
  });
  if (error === null) return steps;
  const body = { code: error[0], description: error[1] };
  const id = errorId(handle);
  return [{ id, type: "Error", status: "Received", from: far, to: own, time: null, conversationId, body }, ...steps];
}

export function ofLifetime(at: number, { own, far, conversationId }: Party): Step {
  const id = `${conversationId}/lifetime`;
  return { id, type: "Lifetime ends", status: "Lifetime", from: own, to: far, time: new Date(at), conversationId };
}

export function ofEnd({ own, far, handle, conversationId }: Party, time: Date | null): Step {
  return { id: `${handle}/end`, type: "Ended", status: "Ended", from: own, to: far, time, conversationId };
}
