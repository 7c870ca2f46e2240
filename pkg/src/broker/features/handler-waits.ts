// `stop` and `idle` wait for the running handlers, so a handler that awaits one of them waits for itself. JavaScript does not tell who
// awaits a promise, and outside a handler the same wait is right. So the call goes on waiting, and logs why it may never end.
import type { Core } from "../client/core.js";
import { safely } from "../../shared/errors.js";
import { Done } from "../../shared/unheard.js";
import { outsideAngular } from "../../shared/zones.js";
import type { Work } from "./handlers.js";

/** Milliseconds until the warning: if the call is known to come from a handler, and otherwise. */
const SOON = 1_000;
const LATER = 5_000;

/** The running handlers of one activation. */
export class HandlerWaits {
  readonly #core: Core;
  readonly #queue: string;
  /** The signals of their transactions. One that is aborted is no longer waited for. */
  readonly #running = new Set<AbortSignal>();
  /** A handler is on the stack, before its first `await`. */
  #isCalling = false;

  constructor(core: Core, queue: string) {
    this.#core = core;
    this.#queue = queue;
  }

  watching(work: Work): Work {
    const run: Work["run"] = (messages, tx, ...rest) => {
      const end = (): void => void this.#running.delete(tx.signal);
      this.#running.add(tx.signal);
      this.#isCalling = true;
      const result = work.run(messages, tx, ...rest);
      this.#isCalling = false;
      result.then(end, end);
      return result;
    };
    return { ...work, run };
  }

  /** Warns if `wait` is awaited, and a handler that runs now, and so may be the caller, keeps it from settling. */
  warnIfStuck(method: "stop" | "idle", wait: Promise<void>): Promise<void> {
    for (const signal of this.#running) if (signal.aborted) this.#running.delete(signal);
    const suspects = [...this.#running];
    if (suspects.length === 0) return wait;
    const given = new Done((resolve) => resolve(wait));
    const warn = (): void => {
      if (!given.isHandled || !suspects.some((signal) => this.#running.has(signal) && !signal.aborted)) return;
      const text = `${method}() is still waiting for a handler of the queue ${JSON.stringify(this.#queue)}. If that handler awaits the call, neither will ever finish`;
      const advice = method === "stop" ? "call stop() there without `await`" : "await idle() outside the handler";
      safely(() => this.#core.raw.warnOnce(method, `${text}: ${advice}.`));
    };
    const timer = outsideAngular(() => setTimeout(warn, this.#isCalling ? SOON : LATER));
    const end = (): void => clearTimeout(timer);
    wait.then(end, end);
    return given;
  }
}
