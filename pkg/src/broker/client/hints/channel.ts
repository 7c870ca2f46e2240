// Carries hints between the brokers of one database. They travel on the channel of commit notices, so a broker opens no other.
import { safely } from "../../../shared/errors.js";
import type { Hint, News, Notice } from "../../wasm/raw.js";

/** A complete notice that says nothing, so that a build which does not know an added field ignores it. */
export const EMPTY_NOTICE: Notice = {
  queues: [],
  subjects: null,
  failures: false,
  enqueued: [],
  states: [],
  dropped: [],
  disabled: [],
  transmitted: [],
  unsent: [],
  failed: [],
  critical: [],
  conversations: false,
  delayed: false,
  transmission: false,
  archive: false,
  outgoing: false,
  cancelled: false,
  released: false,
  due: null,
};

export interface BrokerIdentity {
  readonly name: string;
  readonly instanceId: string;
}

type Listener = (news: News, sender: number) => void;

export class HintChannel {
  /** The `sender` of this broker's hints. */
  readonly id: number = Math.random();
  readonly #broker: BrokerIdentity;
  readonly #listeners: Listener[] = [];

  constructor(broker: BrokerIdentity) {
    this.#broker = broker;
  }

  listen(listener: Listener): void {
    this.#listeners.push(listener);
  }

  /** Tells every broker, this one included. */
  send(news: News): void {
    for (const listener of this.#listeners) listener(news, this.id);
    this.sendToOthers(news);
  }

  sendToOthers(news: News & { to?: number }): void {
    const hint: Hint = { ...news, sender: this.id, instanceId: this.#broker.instanceId };
    const channel = safely(() => new BroadcastChannel(`pocket-broker:${this.#broker.name}`));
    safely(() => channel?.postMessage({ ...EMPTY_NOTICE, hint }));
    safely(() => channel?.close());
  }

  receive(hint: Hint): void {
    const isForThis = hint.instanceId === this.#broker.instanceId && (hint.to ?? this.id) === this.id;
    if (!isForThis || hint.sender === this.id) return;
    for (const listener of this.#listeners) listener(hint, hint.sender);
  }
}
