// Has a broker offer its messages again when the server may have lost them. Doing so at every start would copy the backlog into the stream.
import type { Consumer } from "@nats-io/jetstream";
import type { SendResult } from "../broker/index.js";
import type { Queue } from "./names.js";
import type { Server } from "./server.js";

/** A server gets a new id whenever it starts. These are the ids that ended listeners have seen, by stream and broker. */
const formerServers = new Map<string, Set<string>>();

interface Listener {
  readonly instanceId: string;
  readonly signal: AbortSignal;
  offerAgain(): void;
}

/** What one call of `send` learns and tells about messages, by their ids. */
export interface Receipts {
  /** The result of a message that need not be uploaded again. */
  take(id: string): SendResult | undefined;
  keep(id: string, result: SendResult): void;
}

/** What one call of `listen` knows of losses. */
export class Losses {
  readonly #server: Server;
  readonly #listener: Listener;
  readonly #serverIds: Set<string>;
  /**
   * What the server has accepted from calls that began before the first attempt to open the broker's queue ended. A new
   * broker has no queue either, and would otherwise upload its first messages twice.
   */
  readonly #first = new Map<string, SendResult>();
  #phase: "opening" | "sparing" | "over" = "opening";

  constructor(server: Server, listener: Listener) {
    const key = `${server.names.stream} ${listener.instanceId}`;
    this.#server = server;
    this.#listener = listener;
    this.#serverIds = new Set(formerServers.get(key));
    // Not before the end, or two routes to different servers would take each other's for a former one.
    listener.signal.addEventListener("abort", (): void => {
      formerServers.set(key, new Set([...(formerServers.get(key) ?? []), ...this.#serverIds]));
    });
  }

  /** Another server, or one that has restarted, may lack the last writes. */
  connected(serverId: string | undefined): void {
    if (serverId === undefined || this.#serverIds.has(serverId)) return;
    this.#serverIds.add(serverId);
    if (this.#serverIds.size === 1) return;
    this.#first.clear();
    this.#listener.offerAgain();
  }

  /** Opens the broker's own queue. If that was missing, the stream may have gone with it: the only sign that a new page gets. */
  async open(queue: Queue): Promise<Consumer> {
    try {
      const consumer = await this.#server.consumer(queue);
      if (!this.#listener.signal.aborted && this.#server.takeMissing(queue)) {
        this.#phase = this.#phase === "opening" ? "sparing" : "over";
        this.#listener.offerAgain();
      }
      return consumer;
    } finally {
      if (this.#phase === "opening") this.#phase = "over";
    }
  }

  receipts(): Receipts {
    const isFirst = this.#phase === "opening";
    return {
      take: (id: string): SendResult | undefined => {
        const result = this.#phase === "sparing" ? this.#first.get(id) : undefined;
        this.#first.delete(id);
        return result;
      },
      keep: (id: string, result: SendResult): void => {
        if (isFirst && result.status === "accepted") this.#first.set(id, result);
      },
    };
  }
}
