// Notices a link that was cut without a word, as on a change of network. The client's own pings take minutes for that.
import type { NatsConnection } from "@nats-io/nats-core";

/** Time is counted in ticks, so that a page that was frozen does not take its sleep for silence. In milliseconds. */
const TICK = 5_000;
/** Longer than the heartbeat of a pull, so that an idle connection needs no pings. */
const PING_AFTER = 20_000;
const FIRST_LIMIT = 30_000;
/** A large message on a slow link looks like silence too. The limit grows until that message gets through. */
const GROWTH = 5 / 3;
/** After so long without a long silence, the limit is the first one again. */
const CALM = 60_000;

export class Watchdog {
  readonly #connection: NatsConnection;
  #limit = FIRST_LIMIT;
  #silence = 0;
  #calm = 0;
  #received = 0;

  constructor(connection: NatsConnection) {
    this.#connection = connection;
  }

  /** Returns a function that stops it. `cut` is told after how many milliseconds of silence it has dropped the link. */
  start(isConnected: () => boolean, cut: (silence: number) => void): () => void {
    const timer = setInterval((): void => {
      if (isConnected()) this.#tick(cut);
      else this.#silence = 0;
    }, TICK);
    return () => clearInterval(timer);
  }

  #tick(cut: (silence: number) => void): void {
    const { inMsgs } = this.#connection.stats();
    this.#silence = inMsgs === this.#received ? this.#silence + TICK : 0;
    this.#received = inMsgs;
    this.#calm = this.#silence > PING_AFTER ? 0 : this.#calm + TICK;
    if (this.#calm >= CALM) this.#limit = FIRST_LIMIT;
    if (this.#silence === PING_AFTER) void this.#ping();
    if (this.#silence < this.#limit) return;
    cut(this.#silence);
    this.#limit = Math.round(this.#limit * GROWTH);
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
