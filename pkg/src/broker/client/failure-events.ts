// Finds out whether the application listens to `message-failed` and `critical-error`, and reports them if it does not.
import { report } from "../../shared/unheard.js";

/** A broker. */
export type Source = EventTarget & { readonly name: string };

/** What handlers of this context have thrown, by message id, while the failure is being counted. The event has only a copy, without the stack. */
export const counting: Map<string, unknown> = new Map();

/** The events that a listener has been called for. */
const heard = new WeakSet<Event>();
/** Failures whose events are being fired, by subject and message, in order. Each has one event from every broker of its database in this context. */
const undecided = new Map<string, Map<Source, Event>[]>();
const wrappers = new WeakMap<object, EventListener>();

/** What to register for a listener. The same wrapper each time, so EventTarget itself takes care of duplicates, removal, `once` and `signal`. */
export function noting(type: string, listener: EventListenerOrEventListenerObject): EventListenerOrEventListenerObject {
  if ((type !== "message-failed" && type !== "critical-error") || Object(listener) !== listener) return listener;
  const wrapper =
    wrappers.get(listener) ??
    function (this: Source, event: Event): unknown {
      heard.add(event);
      return typeof listener === "function" ? listener.call(this, event) : listener.handleEvent(event);
    };
  wrappers.set(listener, wrapper);
  return wrapper;
}

/** Call it after the event was fired. A listener on any broker of this database in this context counts, and those fire in the microtasks that are queued already. */
export function reportUnlessHeard(
  source: Source,
  event: Event,
  subject: string,
  error: unknown,
  messageId = "",
  consequence = "",
): void {
  const text = `${subject} in the broker "${source.name}"`;
  const key = text + messageId;
  const failures = undecided.get(key) ?? [];
  const known = failures.find((events) => !events.has(source));
  if (known !== undefined) {
    known.set(source, event);
    return;
  }
  const events = new Map([[source, event]]);
  failures.push(events);
  undecided.set(key, failures);
  queueMicrotask(() => {
    failures.shift();
    if (failures.length === 0) undecided.delete(key);
    if (![...events.values()].some((each) => heard.has(each)))
      report(text, error, `${consequence}To handle this, listen to the broker's event "${event.type}".`);
  });
}
