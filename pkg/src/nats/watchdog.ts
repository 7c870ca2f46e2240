// Notices a link that was cut silently, as on a change of network. The client's own pings take minutes for that.
import type { NatsConnection } from "@nats-io/nats-core";

/** Time is counted in ticks, so that a page that was frozen does not take its sleep for silence. In milliseconds. */
const TICK = 5_000;
/** Longer than the heartbeat of a pull, so that an idle connection needs no pings. */
const PING_AFTER = 20_000;
const LIMIT = 30_000;
/** A large message on a slow link looks like silence too. Its limit grows by this factor until one gets through. */
const GROWTH = 5 / 3;

export class Watchdog {
  readonly #connection: NatsConnection;
  #silence = 0;
  #received = 0;
  /** How many large messages may be on their way. */
  #large = 0;
  #limitForLarge = LIMIT;
  #users = 0;
  #timer: ReturnType<typeof setInterval> | undefined;

  constructor(connection: NatsConnection) {
    this.#connection = connection;
  }

  /** Each call needs a call of `stop`. `cut` is told after how many milliseconds of silence it has dropped the link. */
  start(isConnected: () => boolean, cut: (silence: number) => void): void {
    this.#users += 1;
    this.#timer ??= setInterval((): void => {
      if (isConnected()) this.#tick(cut);
      else this.#silence = 0;
    }, TICK);
  }

  stop(): void {
    this.#users -= 1;
    if (this.#users > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  /** Until `transfer` settles, a large message may be on its way. */
  async expectLarge<T>(transfer: Promise<T>): Promise<T> {
    this.#large += 1;
    try {
      return await transfer;
    } finally {
      this.#large -= 1;
    }
  }

  /** A large message has got through. The next may take as long. */
  largeArrived(): void {
    this.#limitForLarge = Math.max(LIMIT, this.#silence * GROWTH);
  }

  #tick(cut: (silence: number) => void): void {
    const { inMsgs } = this.#connection.stats();
    this.#silence = inMsgs === this.#received ? this.#silence + TICK : 0;
    this.#received = inMsgs;
    if (this.#silence === PING_AFTER) void this.#ping();
    if (this.#silence < (this.#large > 0 ? Math.round(this.#limitForLarge) : LIMIT)) return;
    cut(this.#silence);
    if (this.#large > 0) this.#limitForLarge *= GROWTH;
    this.#silence = 0;
    reconnect(this.#connection);
  }

  async #ping(): Promise<void> {
    try {
      await this.#connection.flush();
      this.#silence = 0;
    } catch {
      // The client knows that the connection is gone.
    }
  }
}

function reconnect(connection: NatsConnection): void {
  const { protocol } = connection as { protocol?: { transport?: { socket?: Partial<EventTarget> } } };
  const socket = protocol?.transport?.socket;
  // It rejects only if the connection is closed, which the readers report.
  connection.reconnect().catch((): void => {});
  // The client would wait until its WebSocket has sent all it holds and is closed. On a dead link that may never happen.
  socket?.dispatchEvent?.(Object.assign(new Event("close"), { wasClean: true }));
}
