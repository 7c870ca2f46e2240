// Finds out whether the application listens to `message-failed` and `critical-error`, and reports them if it does not.
import { report } from "../util/unheard.js";

/** A broker. */
export type Source = EventTarget & { readonly name: string };

/** What handlers of this context have thrown, by message id, while the failure is being counted. The event has only a copy, without the stack. */
export const counting: Map<string, unknown> = new Map();

/** The events that a listener has just been called for, by type and database. */
const heard = new Set<string>();
/** How many events still have to look at `heard`. */
let undecided = 0;
const wrappers = new WeakMap<object, EventListener>();

/** What to register for a listener. The same wrapper each time, so EventTarget itself takes care of duplicates, removal, `once` and `signal`. */
export function noting(type: string, listener: EventListenerOrEventListenerObject): EventListenerOrEventListenerObject {
  if ((type !== "message-failed" && type !== "critical-error") || Object(listener) !== listener) return listener;
  const wrapper = wrappers.get(listener) ?? function (this: Source, event: Event): unknown {
    heard.add(event.type + this.name);
    return typeof listener === "function" ? listener.call(this, event) : listener.handleEvent(event);
  };
  wrappers.set(listener, wrapper);
  return wrapper;
}

/** Call it after the event was fired. A listener on any broker of this database in this context counts, and those fire in the microtasks that are queued already. */
export function reportUnlessHeard({ name }: Source, type: string, subject: string, error: unknown): void {
  undecided += 1;
  queueMicrotask(() => {
    if (!heard.has(type + name)) report(`${subject} in the broker "${name}"`, error, `To handle this, listen to the broker's event "${type}".`);
    undecided -= 1;
    if (undecided === 0) heard.clear();
  });
}
