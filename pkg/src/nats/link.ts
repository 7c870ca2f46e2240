// The state of the connection: whether it is up, and when an answer is overdue.
import type { NatsConnection } from "@nats-io/nats-core";
import { sleep } from "../shared/waiting.js";
import { Watchdog } from "./watchdog.js";

/** How long the server may take to answer, in milliseconds. Time on the link does not count. */
export const TIMEOUT = 10_000;
/** The name of the error that a request gets when the connection breaks. */
const BROKEN = "ConnectionBroken";
/** After so long, the server gives what a reader holds to another. */
const OUTAGE = 30_000;

const named = (name: string, message: string): Error => Object.assign(new Error(message), { name });
const broken = (): Error => named(BROKEN, "the connection broke");

export const isBroken = (error: unknown): boolean => (error as Error | undefined)?.name === BROKEN;

export interface LinkEvents {
  /** The connection is up: at the start, and after each outage. */
  connected(serverId: string | undefined): void;
  /** The server has sent an error. */
  failed(error: Error): void;
  /** The link was dropped after so many milliseconds of silence. */
  cut(silence: number): void;
}

export class Link {
  readonly connection: NatsConnection;
  readonly watchdog: Watchdog;
  readonly #waiting = new Set<(reason: Error) => void>();
  /** While the connection is broken. It is aborted when that ends. */
  #outage: AbortController | undefined;

  constructor(connection: NatsConnection) {
    this.connection = connection;
    this.watchdog = new Watchdog(connection);
  }

  /** While the client reconnects, it buffers what is published, and may send it late or never. */
  get isConnecting(): boolean {
    return !this.connection.isClosed() && (this.#outage !== undefined || this.connection.info === undefined);
  }

  /** Resolves when the connection is no longer known to be broken, or the signal aborts. */
  restored(signal: AbortSignal): Promise<void> {
    const outage = this.#outage?.signal;
    return new Promise((resolve) => {
      if (outage === undefined || signal.aborted) return resolve();
      outage.addEventListener("abort", () => resolve());
      signal.addEventListener("abort", () => resolve(), { signal: outage });
    });
  }

  /** Runs `work` again after a short outage, so that a message that has come need not be downloaded again. */
  async acrossOutages<T>(work: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await work();
      } catch (error) {
        if (!isBroken(error) || this.#outage === undefined) throw error;
        await sleep(OUTAGE, this.#outage.signal);
        if (this.isConnecting) throw error;
      }
    }
  }

  /** Follows the connection until the signal aborts. */
  async watch(signal: AbortSignal, { connected, failed, cut }: LinkEvents): Promise<void> {
    if (signal.aborted) return;
    const events = this.connection.status() as ReturnType<NatsConnection["status"]> & { stop?(): void };
    // A `return` of the iterator would wait for the next event; this is how the client ends them itself.
    const stop = (): void => events.stop?.();
    signal.addEventListener("abort", stop);
    connected(this.connection.info?.server_id);
    this.watchdog.start(() => !this.isConnecting, cut);
    try {
      for await (const event of events) {
        if (signal.aborted) return;
        if (event.type === "disconnect") {
          this.#outage ??= new AbortController();
          for (const fail of [...this.#waiting]) fail(broken());
        } else if (event.type === "reconnect") {
          this.#endOutage();
          connected(this.connection.info?.server_id);
        } else if (event.type === "error") failed(event.error);
      }
    } finally {
      this.watchdog.stop();
      this.#endOutage();
      signal.removeEventListener("abort", stop);
    }
  }

  /** Waits for the answer to a request. Rejects when the connection breaks, or the server has had it for about `timeout` ms. */
  answer<T>(request: Promise<T>, timeout: number = TIMEOUT): Promise<T> {
    const over = new AbortController();
    return new Promise<T>((resolve, reject) => {
      request.then(resolve, reject);
      if (this.#outage !== undefined) return reject(broken());
      this.#waiting.add(reject);
      over.signal.addEventListener("abort", () => this.#waiting.delete(reject));
      this.#overdue(timeout, over.signal).then(
        () => reject(named("TimeoutError", "timeout")),
        () => reject(broken()),
      );
    }).finally(() => over.abort());
  }

  /** The first ping shows that the server has read the request. The second shows that no answer is still on its way. */
  async #overdue(timeout: number, signal: AbortSignal): Promise<void> {
    for (const wait of [TIMEOUT / 2, timeout - TIMEOUT / 2]) {
      await sleep(wait, signal);
      if (signal.aborted) return;
      await this.connection.flush();
    }
  }

  #endOutage(): void {
    this.#outage?.abort();
    this.#outage = undefined;
  }
}
