// The server's side: streams and consumers that are made when they are absent, publishing, claims.
import { jetstream, jetstreamManager, type Consumer, type ConsumerConfig, type JetStreamClient, type JetStreamManager, type JetStreamPublishOptions, type JsMsg, type PubAck, type StreamConfig } from "@nats-io/jetstream";
import type { NatsConnection } from "@nats-io/nats-core";
import { isBroken, Link, TIMEOUT } from "./link.js";
import type { Names, Queue } from "./names.js";
import { SMALLEST, Uploads } from "./window.js";

/** The client's own time limit for a request. It is only a last resort, because it counts the time on the link. */
const LONGEST_REQUEST = 1_800_000;
const NANOS = 1_000_000;
/** As long as brokers remember what they have ended. What is older is offered again by its sender, who keeps it until it is acknowledged. */
const KEPT = 30 * 86_400_000 * NANOS;
/** Whoever has fetched a message and says nothing for so long is taken for dead. */
const ACK_WAIT = 30_000 * NANOS;
/** A stream that another client is creating is listed shortly before it takes messages. So many attempts allow for that, so many milliseconds apart. */
const PUBLICATIONS = 4;
const STREAM_START = 125;
/** A cluster may still be storing the claim of somebody else, and that may just expire. */
const CLAIMS = 3;
/** How long a cluster gets to store a competing claim before it is read, in milliseconds per attempt. */
const REPLICATION = 100;
/** Every broker needs a consumer. From nats-server 2.15, a stream that sets no positive limit allows only 1 000. */
const MAX_CONSUMERS = 1_000_000;

/** Numbers of the JetStream API. */
const CONSUMER_NOT_FOUND = 10014;
const CONSUMER_EXISTS = [10013, 10105, 10148];
const CONSUMER_LIMIT = 10026;
const MESSAGE_TOO_LARGE = 10054;
const NO_MESSAGE = 10037;
const STREAM_NOT_FOUND = 10059;
const STREAM_EXISTS = 10058;
const WRONG_STREAM = 10060;
const STORE_FAILED = 10077;
/** The storage limit of the account, and that of the server. */
const OUT_OF_STORAGE = [10002, 10023];
const WRONG_LAST_SEQUENCE = 10071;
/** The same conflict in a replicated stream, while the other write to the subject is not stored yet. */
const WRITE_IN_FLIGHT = 10164;

interface Client { readonly link: Link; readonly js: JetStreamClient; readonly manager: JetStreamManager }

function numberOf(error: unknown): number | undefined {
  const code = (error as { code?: unknown } | null | undefined)?.code;
  return typeof code === "number" ? code : undefined;
}

/** No stream takes the subject, or JetStream is off. By name, since there may be two copies of nats-core: jetstream then passes on the other copy's error. */
function nobodyAnswered(error: unknown): boolean {
  const { name, cause } = Object(error) as { name?: string; cause?: Partial<Error> };
  return name === "JetStreamNotEnabled" || cause?.name === "NoResponders";
}

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

/** Whether the account or the server has reached its storage limit, which all streams share. */
export function isOutOfStorage(error: unknown): boolean {
  return OUT_OF_STORAGE.includes(numberOf(error) ?? 0);
}

/** Whether a publication failed on a limit that removing messages from the stream can lift. */
export function isFull(error: unknown): boolean {
  // The limits of a stream share their number with disk errors, so only the text tells them apart.
  return isOutOfStorage(error) || (numberOf(error) === STORE_FAILED && /maximum (messages|bytes)/.test((error as Error).message));
}

/** Whether a message, with its headers, is larger than the stream's max_msg_size. */
export function isTooLarge(error: unknown): boolean {
  return numberOf(error) === MESSAGE_TOO_LARGE;
}

export const CLOSED = "the NATS connection is closed: give the route a transport with a new one, and connect with `maxReconnectAttempts: -1`";

/** What failed, in words for the application. */
export function wordsFor(error: unknown): string {
  const { name, message } = error instanceof Error ? error : { name: "", message: String(error) };
  if (nobodyAnswered(error)) return "no stream takes the message: JetStream is off at the NATS server, the stream lacks the subjects of this subjectPrefix, or it is missing and may not be made with these permissions";
  if (numberOf(error) === CONSUMER_LIMIT) return "the NATS server has reached its limit on consumers, and every broker needs one: raise max_consumers of the stream or the account (from nats-server 2.15 the default is 1000)";
  if (name === "TimeoutError") return `the NATS server did not answer within ${TIMEOUT / 1_000} s`;
  if (isBroken(error)) return "the connection to the NATS server broke before it answered";
  if (name === "ClosedConnectionError" || name === "DrainingConnectionError") return CLOSED;
  return numberOf(error) !== undefined || /permissions violation/i.test(message) ? `the NATS server says: ${message}` : message;
}

export class Server {
  readonly names: Names;
  readonly uploads: Uploads = new Uploads();
  readonly #connection: NatsConnection | PromiseLike<NatsConnection>;
  /** The ids of the messages that were on their way when the link dropped, each with the id of its server. */
  readonly #interrupted = new Map<string | undefined, string | undefined>();
  /** The names of the consumers that were found missing. */
  readonly #missing = new Set<string>();
  #client: Promise<Client> | undefined;

  constructor(connection: NatsConnection | PromiseLike<NatsConnection>, names: Names) {
    this.#connection = connection;
    this.names = names;
  }

  async link(): Promise<Link> { return (await this.#clients()).link; }

  async #answer<T>(request: Promise<T>): Promise<T> { return (await this.link()).answer(request); }

  /**
   * Stores a message, once per id within the stream's window. Resolves when the server has it for good, with whether it had it before.
   * A copy does not count if this very server got it just before the link dropped: nothing can have been lost since.
   */
  async publish(subject: string, payload: string, msgID?: string): Promise<boolean> {
    const { watchdog, connection } = await this.link();
    const server = connection.info?.server_id;
    const isLarge = payload.length > SMALLEST;
    const publishing = this.#store(this.names.stream, subject, payload, msgID === undefined ? {} : { msgID });
    try {
      const { duplicate } = await (isLarge ? watchdog.expectLarge(publishing) : publishing);
      if (isLarge) watchdog.largeArrived();
      const isExpected = this.#interrupted.get(msgID) === server;
      this.#interrupted.delete(msgID);
      return duplicate && !isExpected;
    } catch (error) {
      if (isBroken(error)) this.#interrupted.set(msgID, server);
      throw error;
    }
  }

  /** Publishes into this stream and no other. The streams are made if they are missing. */
  async #store(stream: string, subject: string, payload: string, options: Partial<JetStreamPublishOptions>): Promise<PubAck> {
    const { js } = await this.#clients();
    const expect = { ...options.expect, streamName: stream };
    for (let attempt = 1; ; attempt += 1) {
      try {
        return await this.#answer(js.publish(subject, payload, { ...options, expect }));
      } catch (error) {
        if (numberOf(error) === WRONG_STREAM) throw new Error(`the subject ${subject} belongs to another stream than ${stream}: take it out of that stream's subjects, or choose another subjectPrefix`, { cause: error });
        if (!nobodyAnswered(error) || attempt === PUBLICATIONS) throw error;
      }
      if (attempt === 1) await this.#makeStreams();
      else await pause(STREAM_START);
    }
  }

  /** Removes a message from the stream, and resolves when the server has confirmed it. */
  async remove(message: JsMsg): Promise<void> {
    await this.#answer(message.ackAck());
  }

  /** Claims a conversation for a broker, and gives the one who has it: the first who claimed it. */
  async claim(conversationId: string, broker: string): Promise<string> {
    for (let attempt = 1; ; attempt += 1) {
      try {
        await this.#store(this.names.claims, this.names.claim(conversationId), broker, { expect: { lastSubjectSequence: 0 } });
        return broker;
      } catch (error) {
        if (attempt === CLAIMS) throw error;
        if (numberOf(error) === WRITE_IN_FLIGHT) await pause(attempt * REPLICATION);
        else if (numberOf(error) !== WRONG_LAST_SEQUENCE) throw error;
      }
      // Also where the answer to an earlier try was lost: then the claim is ours. One that expired meanwhile is claimed again.
      const winner = await this.claimed(conversationId);
      if (winner !== undefined) return winner;
    }
  }

  /** The broker that has claimed a conversation. */
  async claimed(conversationId: string): Promise<string | undefined> {
    const { manager } = await this.#clients();
    try {
      return (await this.#answer(manager.streams.getMessage(this.names.claims, { last_by_subj: this.names.claim(conversationId) })))?.string();
    } catch (error) {
      if (numberOf(error) === NO_MESSAGE || numberOf(error) === STREAM_NOT_FOUND) return undefined;
      throw error;
    }
  }

  /** The consumer of a queue. It is made if it is missing, and refused if it has other messages. */
  async consumer(queue: Queue): Promise<Consumer> {
    const { js, manager } = await this.#clients();
    const { stream } = this.names;
    const look = () => this.#answer(manager.consumers.info(stream, queue.durable));
    const info = await look().catch(async (error: unknown) => {
      if (numberOf(error) === STREAM_NOT_FOUND) await this.#makeStreams();
      else if (numberOf(error) !== CONSUMER_NOT_FOUND) throw error;
      this.#missing.add(queue.durable);
      return this.#answer(manager.consumers.add(stream, consumerConfig(queue))).catch((second: unknown) => {
        if (CONSUMER_EXISTS.includes(numberOf(second) ?? 0)) return look(); // Somebody else was faster.
        throw second;
      });
    });
    // A consumer's name does not have the prefix, because users' permissions name it.
    const filter = info.config.filter_subjects?.join(", ") ?? info.config.filter_subject ?? ">";
    if (filter !== queue.filter) throw new Error(`its consumer in the stream ${stream} has the filter ${filter}, not ${queue.filter}: give each subjectPrefix a stream of its own, or delete that consumer if nobody uses it`);
    return js.consumers.getConsumerFromInfo(info);
  }

  /** Whether the consumer of a queue was missing since the last call, even if the attempt that made it got no answer. */
  takeMissing(queue: Queue): boolean { return this.#missing.delete(queue.durable); }

  /** The time by the server's clock, in epoch milliseconds. nats-server 2.9 tells only when the queue last delivered a message. */
  async now(queue: Queue): Promise<number> {
    const { manager } = await this.#clients();
    const { ts, delivered } = await this.#answer(manager.consumers.info(this.names.stream, queue.durable));
    const now = Date.parse(String(ts ?? delivered.last_active));
    if (Number.isNaN(now)) throw new Error("the NATS server did not tell its time, which a conversation's lifetime depends on");
    return now;
  }

  async #makeStreams(): Promise<void> {
    const { names } = this;
    // What is there stays as it is: whoever made it knows how many copies and how much room it is to have.
    const common = { storage: "file", max_age: KEPT, discard: "new" } as const;
    const messages = { ...common, name: names.stream, subjects: names.subjects, retention: "workqueue" } as const;
    await this.#makeStream({ ...messages, max_consumers: MAX_CONSUMERS }).catch((error: unknown) => {
      if (numberOf(error) !== CONSUMER_LIMIT) throw error;
      // The server refuses a limit above the account's. A stream without one gets the account's limit.
      return this.#makeStream(messages);
    });
    await this.#makeStream({ ...common, name: names.claims, subjects: names.claimSubjects, retention: "limits", max_msgs_per_subject: 1, deny_delete: true });
  }

  async #makeStream(config: Partial<StreamConfig> & { name: string }): Promise<void> {
    const { manager } = await this.#clients();
    try {
      await this.#answer(manager.streams.info(config.name));
    } catch (error) {
      if (numberOf(error) !== STREAM_NOT_FOUND) throw error;
      await this.#answer(manager.streams.add(config)).catch((second: unknown) => {
        if (numberOf(second) === STREAM_EXISTS) return; // Somebody else was faster.
        // In that race, nats-server 2.9 may instead say that the subjects overlap.
        return this.#answer(manager.streams.info(config.name)).catch(() => Promise.reject(second));
      });
    }
  }

  #clients(): Promise<Client> {
    this.#client ??= (async () => {
      const connection = await this.#connection;
      // checkAPI asks for the account, which a browser has no business to see.
      return { link: new Link(connection), js: jetstream(connection, { timeout: LONGEST_REQUEST }), manager: await jetstreamManager(connection, { timeout: LONGEST_REQUEST, checkAPI: false }) };
    })();
    return this.#client;
  }
}

function consumerConfig({ durable, filter, kind }: Queue): Partial<ConsumerConfig> {
  return {
    durable_name: durable,
    filter_subject: filter,
    deliver_policy: "all",
    ack_policy: "explicit",
    ack_wait: ACK_WAIT,
    // A message that is put off again and again must neither be given up nor hold up others.
    max_deliver: -1,
    max_ack_pending: -1,
    // The queue of a broker that never comes back goes; what is still in the stream waits for its end without it.
    ...(kind === "to" ? { inactive_threshold: KEPT } : {}),
  };
}
