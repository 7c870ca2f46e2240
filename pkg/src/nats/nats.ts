/**
 * Transmission over NATS JetStream: for many brokers, none of which needs to be there when the other one is.
 *
 * @packageDocumentation
 */
import type { NatsConnection } from "@nats-io/nats-core";
import { describe } from "../shared/check.js";
import { checked, hooksOf, withHooks } from "../broker/add-on.js";
import { invalid, type BrokerError } from "../shared/errors.js";
import { denialReporter } from "./denials.js";
import { asError, Desk } from "./listen.js";
import { Losses } from "./losses.js";
import { Names } from "./names.js";
import { Outbox } from "./outbox.js";
import { readOn } from "./reader.js";
import { sendAll } from "./send.js";
import { CLOSED, Server } from "./server.js";
import type { Transport } from "../broker/index.js";
import { keepZone, outsideAngular } from "../shared/zones.js";

/**
 * A `NatsConnection`, known by a few of its methods. The type itself changes with each release of @nats-io/nats-core, and the application's copy need not be the
 * one that this package finds.
 */
export interface Connection {
  /** Sends a request. */
  request(subject: string): Promise<unknown>;
  /** The events of the connection. */
  status(): AsyncIterable<unknown>;
  /** Whether it is closed for good. */
  isClosed(): boolean;
}

/** What {@link natsTransport} works with. */
export interface NatsOptions {
  /**
   * A connection of the application's own, of @nats-io/nats-core: in a browser `wsconnect({ servers: "wss://…", maxReconnectAttempts: -1 })`. It may be a promise, so
   * that the route can be given while there is no network. It is never closed here. If nothing comes from the server for 30 s, it is made to reconnect.
   */
  connection: Connection | PromiseLike<Connection>;
  /** The name of the JetStream stream that holds what is under way. The claims of conversations are in a second one, of this name and "-claims". What is missing is made. */
  stream: string;
  /** What all subjects begin with. Default "pocket-broker". Each prefix needs a `stream` of its own. */
  subjectPrefix?: string;
  /** Is told what keeps it from listening or answering: a missing permission, for example. It goes on trying by itself. Default: nobody is told. */
  onError?: (error: Error) => void;
}

/**
 * A transport over NATS JetStream. Messages wait at the server until the far broker has committed them. Several brokers may serve one service: a conversation lives on
 * the first to store a claim for it on the server. A second broker can take the first message again only if the server loses the claim, or the message is still
 * unacknowledged when the claim expires after 30 days. Needs the npm packages @nats-io/nats-core and @nats-io/jetstream, 3.5 or newer, and nats-server 2.9 or newer.
 *
 * What it proves about the sender is the last token of the subject: it is as good as the server's permissions. examples/nats shows how to set them.
 *
 * Errors: InvalidArgument.
 */
export function natsTransport(options: NatsOptions): Transport {
  const { connection, stream, prefix, onError } = checked(() => readOptions(options));
  const server = checked(() => new Server(connection, new Names(stream, prefix)));
  const report = keepZone((error: Error): void => {
    try {
      onError?.(error);
    } catch (thrown) {
      // As an event listener's: the page hears of it, and what is under way goes on.
      queueMicrotask(() => { throw thrown; });
    }
  });
  // It outlives a call of `listen`, which the broker repeats whenever its services change.
  const outbox = new Outbox((error) => report(asError(error, "Acknowledgements or other answers are waiting for room in the stream")));
  let latest: Losses | undefined;
  const transport: Transport = {
    send: (envelopes, context) => outsideAngular(() => {
      // From then on the transport has time limits of its own, which allow for a slow link.
      void server.link().then(() => hooksOf(context).attempt?.extend?.(Infinity), () => {});
      return until(context.signal, sendAll(server, envelopes, context.signal, latest?.receipts()));
    }),
    /** Rejects when the connection is closed: nobody listens any more then. */
    listen: (deliver, context) => outsideAngular(async () => {
      const { services, instanceId, signal } = context;
      const losses = new Losses(server, context);
      latest = losses;
      const link = await until(signal, server.link()).catch((error: unknown) => { if (!signal.aborted) throw error; });
      if (link === undefined) return;
      const desk = new Desk(server, outbox, deliver, instanceId, report);
      const queues = [server.names.brokerQueue(instanceId), ...services.map((service) => server.names.serviceQueue(service))];
      // A closed connection can't be watched, and the readers say so.
      void link.watch(signal, {
        connected: (serverId) => {
          losses.connected(serverId);
          // What has failed for lack of a connection need not wait for its back-off.
          hooksOf(context).resume?.();
        },
        failed: denialReporter(stream, queues, report),
        cut: (silence) => report(new Error(`Nothing has come from the NATS server for ${silence / 1_000} s, so the transport connects again.`)),
      }).catch(() => {});
      await outbox.retryDuring(Promise.all(queues.map((queue) => readOn({
        link,
        open: () => queue.kind === "to" ? losses.open(queue) : server.consumer(queue),
        handle: (messages) => desk.handle(messages, queue),
        report: (error) => report(asError(error, `The queue ${queue.durable} can't be read, which is tried again`)),
        check: () => { if (link.connection.isClosed()) throw new Error(CLOSED); },
      }, signal))));
    }),
  };
  return withHooks(transport, { takesEarly: true });
}

/** The same, but not longer than somebody waits for it. */
function until<T>(signal: AbortSignal, work: Promise<T>): Promise<T> {
  return new Promise<T>((resolve, reject) => {
    const abort = (): void => { reject(signal.reason as Error); };
    if (signal.aborted) return void abort();
    signal.addEventListener("abort", abort, { once: true });
    work.finally(() => { signal.removeEventListener("abort", abort); }).then(resolve, reject);
  });
}

function readOptions(options: NatsOptions): { connection: NatsConnection | PromiseLike<NatsConnection>; stream: string; prefix: string; onError: NatsOptions["onError"] } {
  if (typeof options !== "object" || options === null) throw wrong("options", "must be an object", options);
  const { connection, stream, subjectPrefix: prefix, onError: listener, ...rest } = options;
  const [subjectPrefix, onError] = [prefix ?? "pocket-broker", listener ?? undefined];
  const unknown = Object.keys(rest)[0];
  if (unknown !== undefined) throw wrong(unknown, "is no option of natsTransport: it has connection, stream, subjectPrefix and onError", undefined);
  const given = connection as Partial<NatsConnection> & Partial<PromiseLike<unknown>> | null | undefined;
  if (typeof given?.then !== "function" && (typeof given?.request !== "function" || typeof given.status !== "function")) throw wrong("connection", "must be a connection of @nats-io/nats-core, or a promise of one", connection);
  if (typeof stream !== "string" || !/^[A-Za-z0-9_-]{1,200}$/.test(stream)) throw wrong("stream", "must be 1 to 200 letters, digits, - and _", stream);
  if (typeof subjectPrefix !== "string" || !/^[A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)*$/.test(subjectPrefix)) throw wrong("subjectPrefix", "must be words of letters, digits, - and _ with dots between", subjectPrefix);
  if (onError !== undefined && typeof onError !== "function") throw wrong("onError", "must be a function", onError);
  return { connection: connection as NatsConnection | PromiseLike<NatsConnection>, stream, prefix: subjectPrefix, onError };
}

function wrong(argument: string, problem: string, given: unknown): BrokerError {
  const shown = given === undefined ? "" : `, not ${typeof given === "string" ? JSON.stringify(given) : describe(given)}`;
  return invalid(argument, `${problem}${shown}`);
}
