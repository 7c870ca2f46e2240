// The rows of a timeline, made from the rows of the broker's views.
import type { ArchiveRow } from "../../broker/add-on.js";
import {
  type DelayedMessage,
  type Message,
  MessageStatus,
  SystemMessage,
  type TransmissionRow,
} from "../../broker/index.js";
import { type Dropped, whyDropped } from "../causes.js";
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
  "Dropped",
  "Never read",
  "Received",
  "Sent",
  "Delayed",
  "Timer",
  "Lifetime",
  "Ended",
] as const;

/** A message, a timer, the end of the lifetime, or the end of a side. */
export interface Step extends Dropped {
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
  farHandle: string;
  conversationId: string;
}

/** What the error queue adds to a message's own headers. */
const FAILURE_HEADER = /^(ExceptionInfo\..*|FailedQ|TimeOfFailure|ProcessingEndpoint|Retries)$/;
const { NotYetComplete, Ready, RetainedReceived, RetainedSent, Undelivered } = MessageStatus;
/** By `Message.status`. */
const STORED = ["Received", "Ready", "Early", "Sent", "Dropped"] as const;

/** Whether the row is addressed to the other side. */
export const isOutbound = ({ status }: Message): boolean => status === RetainedSent || status === Undelivered;

/** An endpoint gets one Error, which the timeline may know from its row, from the endpoint, and from the sender's copy. */
const errorId = (handle: string): string => `${handle}/error`;

function stored(row: Message, { own, far, handle, farHandle }: Party, queue: string): Step {
  const { messageId, messageTypeName, conversationId, queuingOrder, headers, body } = row;
  const isSent = isOutbound(row);
  return {
    id: messageTypeName === SystemMessage.Error ? errorId(isSent ? farHandle : handle) : messageId,
    type: typeName(messageTypeName),
    status: STORED[row.status],
    from: isSent || messageTypeName === SystemMessage.DialogTimer ? own : far,
    to: isSent ? far : own,
    time: row.messageEnqueueTime,
    conversationId,
    messageId,
    queue,
    queuingOrder,
    headers,
    body,
  };
}

export function ofQueue(row: Message, party: Party, side: Side): Step {
  const step = stored(row, party, side.queue ?? "");
  if (row.status === RetainedReceived || row.status === RetainedSent) return { ...step, storedAs: "retained" };
  const { attempts, retryAt, lastError } = row;
  if (lastError === null) return step;
  const status = retryAt === null && side.isOnHold ? "On hold" : "Retrying";
  return { ...step, status, attempts, retryAt, lastError };
}

export function ofArchive(row: ArchiveRow, party: Party): Step {
  const step: Step = { ...stored(row, party, row.queue), storedAs: "archived" };
  if (row.status === Ready || row.status === NotYetComplete)
    return { ...step, status: "Never read", ...whyDropped(row) };
  // An unhandled Error gives its cause to the retained messages too, which were delivered.
  if (row.cause === "unhandled-error" && row.messageTypeName !== SystemMessage.Error) return step;
  return { ...step, ...whyDropped(row) };
}

export function ofTransmission(row: TransmissionRow, party: Party, from: string, side: Side): Step {
  const { conversationId, farHandle } = party;
  return {
    id: row.messageType === SystemMessage.Error ? errorId(farHandle) : row.messageId,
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
