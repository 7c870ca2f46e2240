import { errorKind } from "../../shared/retry-later.js";
import { counting, reportUnlessHeard, type Source } from "./failure-events.js";
import type { Particulars } from "../hooks/hooks.js";
import type { Notice, RawThrown } from "../wasm/raw.js";
import type { BrokerEvents } from "../types/events.js";
import type { Message } from "../types/messages.js";

const ON_HOLD = "It is on hold, and the later messages of its key or conversation wait until you call `returnToSource` or `discardFailed`. ";

const STUCK = "can't be done, so the run is stuck. You can `retry` or `abandon` it";

/** By the detail of a `changed` event. */
export const particulars: WeakMap<object, Particulars> = /* @__PURE__ */ new WeakMap();

/** Sends a commit's events. Listeners never run inside of a call of the wasm side. */
export function announce(target: Source, notice: Notice): void {
  const originals = notice.failed.length > 0 ? new Map(counting) : counting;
  queueMicrotask(() => {
    const { queues, conversations, delayed, transmission, archive } = notice;
    if (queues.length > 0 || conversations || delayed || transmission || archive) {
      const detail = { queues, conversations, delayed, transmission, archive };
      particulars.set(detail, notice);
      fire(target, "changed", detail);
    }
    for (const queue of notice.enqueued) fire(target, "message-enqueued", { queue });
    for (const [handle, state] of notice.states) fire(target, "conversation-changed", { handle, state });
    for (const { cause, reason, message, envelope } of notice.dropped) {
      fire(target, "message-dropped", envelope === undefined ? { cause, reason, message: partialMessage(message) } : { cause, reason, envelope, message: partialMessage(message) });
    }
    for (const { error, retryAt, call, ...rest } of notice.failed) {
      const event = fire(target, "message-failed", { ...rest, ...call, error: thrown(error), retryAt: retryAt === null ? null : new Date(retryAt) });
      const isOwn = originals.has(rest.messageId);
      const original = originals.get(rest.messageId) ?? line(error);
      // A message that never arrived has no handle, or has it for a queue, where each would count as another cause.
      const hasNoQueue = rest.queue === rest.conversationHandle;
      const isHandlerless = hasNoQueue || rest.conversationHandle === "" || error.name === "Expired" || (call !== undefined && error.code === "InvalidState" && rest.next === "hold");
      // A handler's failure is reported only where it ran. The others belong to no context, and are reported in each.
      if (isOwn ? errorKind(original) === "later" : !isHandlerless) continue;
      const isHeld = rest.next === "hold";
      if (call !== undefined) {
        const what = `The ${call.isUndo ? "undo of the " : ""}step "${call.step}" in the run "${call.run}"`;
        reportUnlessHeard(target, event, `A step of the saga "${rest.queue}" failed`, original, rest.messageId, `${what} ${isHeld ? STUCK : "is tried again"}. `);
        continue;
      }
      const subject = hasNoQueue ? "A message of a conversation failed" : `A message of the queue "${rest.queue}" failed`;
      reportUnlessHeard(target, event, subject, original, rest.messageId, isHeld ? ON_HOLD : "");
    }
    for (const [messageId, conversationHandle] of notice.transmitted) fire(target, "message-transmitted", { messageId, conversationHandle });
    for (const [conversationHandle, status] of notice.unsent) fire(target, "transmission-failed", { conversationHandle, status });
    for (const { source, error } of notice.critical) fireCritical(target, source, thrown(error), line(error));
    for (const { queue, reason } of notice.disabled) fire(target, "queue-disabled", { queue, reason });
  });
}

export function fire<K extends keyof BrokerEvents>(target: EventTarget, type: K, detail: BrokerEvents[K]): Event {
  const event = new CustomEvent(type, { detail });
  target.dispatchEvent(event);
  return event;
}

export function fireCritical(target: Source, source: BrokerEvents["critical-error"]["source"], error: unknown, logged: unknown = error): void {
  const event = fire(target, "critical-error", { source, error });
  reportUnlessHeard(target, event, `A critical error (${source}) occurred`, logged);
}

/** For the console, which would fold an object and cut its text. */
function line({ name, message }: RawThrown): string {
  return `${name}: ${message}`;
}

/** Without a code if it had none. */
function thrown({ name, message, code }: RawThrown): object {
  return code === null ? { name, message } : { name, message, code };
}

/** A message as far as it is known, with its time as a Date. */
function partialMessage(message: object): Partial<Message> {
  const { messageEnqueueTime: time } = message as { messageEnqueueTime?: unknown };
  return typeof time === "number" ? { ...message, messageEnqueueTime: new Date(time) } : message;
}
