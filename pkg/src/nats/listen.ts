// What arrives: claimed, delivered, acknowledged to its sender, and only then to the server.
// When the stream is full, the last two steps change places: removing the message makes room for its acknowledgement.
import { doubled } from "../shared/waiting.js";
import type { JsMsg } from "@nats-io/jetstream";
import { aged } from "../shared/lifetime.js";
import { isId, token, type Names, type Queue } from "./names.js";
import { rounds } from "./order.js";
import type { Outbox, Publication } from "./outbox.js";
import { quietly } from "./reader.js";
import { isFull, isOutOfStorage, isTooLarge, wordsFor, type Server } from "./server.js";
import { decode, encode, idOf, isEarly, isForService } from "./wire.js";
import type { Acknowledgement, Delivery, MessageEnvelope, Transport } from "../broker/index.js";

type Deliver = Parameters<NonNullable<Transport["listen"]>>[0];

/** How often the rest of a conversation waits for its first message before it is delivered without. */
const WAITS_FOR_FIRST = 6;
/** An early message waits so often, for five to ten minutes in all, for a message that may never come. */
const WAITS_OF_EARLY = 10;
/** The most conversations whose owner is remembered. */
const OWNERS = 1_000;
const LATER = 1_000;
const LATEST = 60_000;

/** A message that can be handed over. `envelope` may be anything. `since`: when its lifetime was right, by `performance.now()`. */
interface Letter { readonly message: JsMsg; readonly envelope: unknown; readonly from: string; readonly since: number }

interface Delivered extends Letter { readonly delivery: Delivery | undefined }

/** What the messages that are handled together ask the server only once. */
interface Batch {
  readonly queue: Queue;
  /** By conversation. */
  readonly claims: Map<string, Promise<string>>;
  now?: Promise<number>;
}

export class Desk {
  readonly #server: Server;
  readonly #outbox: Outbox;
  readonly #names: Names;
  readonly #deliver: Deliver;
  readonly #broker: string;
  readonly #report: (error: Error) => void;
  /** How often each early message has waited, by its place in the stream. The server's count includes waits for other reasons. */
  readonly #waits = new Map<number, number>();
  /** By conversation. Asking the server takes round trips, which queue behind a download. */
  readonly #owners = new Map<string, string>();

  constructor(server: Server, outbox: Outbox, deliver: Deliver, broker: string, report: (error: Error) => void) {
    this.#server = server;
    this.#outbox = outbox;
    this.#names = server.names;
    this.#deliver = deliver;
    this.#broker = broker;
    this.#report = report;
  }

  /** Never rejects: what can't be done now is handed back to the server. */
  async handle(messages: readonly JsMsg[], queue: Queue): Promise<void> {
    const batch: Batch = { queue, claims: new Map() };
    const opened = await Promise.all(messages.map((message) => this.#open(message, batch).catch((error: unknown) => this.#later(message, error))));
    const delivered: Delivered[][] = [];
    for (const calls of rounds(opened.filter((letter) => letter !== undefined))) delivered.push(...await Promise.all(calls.map((letters) => this.#handOver(letters))));
    await this.#settle(delivered.flat());
  }

  /** A message's envelope. If it begins a conversation, its lifetime has lost the time in the stream. */
  async #envelopeOf(message: JsMsg, batch: Batch): Promise<unknown> {
    const envelope = decode(message.string());
    if (!isForService(envelope) || envelope.sequence > 0 || typeof envelope.lifetime !== "number") return envelope;
    batch.now ??= this.#acrossOutages(() => this.#server.now(batch.queue));
    return aged(envelope, await batch.now - message.time.getTime());
  }

  /** undefined: it was dealt with. */
  async #open(message: JsMsg, batch: Batch): Promise<Letter | undefined> {
    const { kind } = batch.queue;
    const tail = this.#names.tail(message.subject);
    const from = tail.at(-1) ?? "";
    const envelope = await this.#envelopeOf(message, batch);
    const letter = { message, envelope, from, since: performance.now() };
    const wasPassedOn = kind === "to" && tail.length > 2;
    if (kind === "to" && !wasPassedOn) return letter;
    if (!isForService(envelope)) {
      // The broker refuses it, so that it is counted and told. But under another's name come only messages that begin something.
      return wasPassedOn ? this.#refuse(message, "it was passed on, and is no message from an initiator to a service") : letter;
    }
    // Nobody gets in by one service's door to reach another.
    if (token(envelope.toService) !== tail.at(-2) || tail.length > 3) return this.#refuse(message, `it is addressed to the service ${JSON.stringify(envelope.toService)}`);
    if (wasPassedOn || envelope.fromBroker !== from) return letter;
    let winner: string | undefined;
    try {
      winner = await this.#winner(message, envelope, batch);
    } catch (error) {
      if (!isOutOfStorage(error)) throw error;
      // The claim needs the room that the message takes. Afterwards the message goes to the owner's queue, even if this broker is the owner.
      await this.#makeRoom([message], this.#forwarding(letter, envelope));
      return undefined;
    }
    if (winner === this.#broker) return letter;
    if (winner === undefined) return undefined;
    if (!isId(winner)) return this.#refuse(message, "its conversation was claimed for what is no broker");
    await this.#publishFor([message], this.#forwarding(letter, envelope, winner));
    quietly(() => message.ack());
    return undefined;
  }

  /** Forwards a first or early message to the owner of its conversation. Without `owner`, it claims the conversation first. */
  #forwarding({ message, since }: Letter, envelope: MessageEnvelope, owner?: string): Publication {
    const size = message.data.length;
    const subjectFor = (broker: string): string => this.#names.passedOn(broker, token(envelope.toService), envelope.fromBroker);
    const publish = async (): Promise<void> => {
      const winner = owner ?? await this.#server.claim(envelope.conversationId, this.#broker);
      if (!isId(winner)) return this.#refuse(message, "its conversation was claimed for what is no broker");
      await this.#server.uploads.run(size, async () => {
        // The copy gets a new timestamp, so its lifetime must be up to date.
        const payload = envelope.lifetime === null ? message.string() : encode(aged(envelope, performance.now() - since));
        await this.#publish(subjectFor(winner), payload, `${idOf(envelope)}.${winner}`);
        return true;
      });
    };
    const subject = subjectFor(owner ?? this.#broker);
    return { key: `${subject} ${idOf(envelope)}`, sequence: 0, subject, size, publish };
  }

  /** An acknowledgement or an Error reply for the broker `to`. */
  #answer(to: string, answer: Acknowledgement | MessageEnvelope): Publication {
    const subject = this.#names.to(to, this.#broker);
    const payload = encode(answer);
    const publish = (): Promise<void> => this.#publish(subject, payload, answer.kind === "message" ? idOf(answer) : undefined);
    const key = `${subject} ${answer.kind} ${answer.conversationId} ${answer.fromInitiator}`;
    return { key, sequence: answer.sequence, subject, size: payload.length, publish };
  }

  /** Publishes a payload, or drops and reports it if it can never fit the stream's max_msg_size. */
  async #publish(subject: string, payload: string, id: string | undefined): Promise<void> {
    try {
      await this.#server.publish(subject, payload, id);
    } catch (error) {
      if (!isTooLarge(error)) throw error;
      // The id counts towards the size, and forwarding makes it longer. Brokers drop duplicates without it too.
      if (id !== undefined) return this.#publish(subject, payload, undefined);
      this.#report(new Error(`A message for the subject ${subject} was dropped because it is larger than the stream's max_msg_size. Raise that limit.`, { cause: error }));
    }
  }

  /** Publishes what these messages call for. When it resolves, they may leave the stream, or have left it. When it rejects, they must stay. */
  async #publishFor(messages: readonly JsMsg[], publication: Publication): Promise<void> {
    try {
      await this.#acrossOutages(publication.publish);
      this.#outbox.forget(publication);
    } catch (error) {
      if (!isFull(error)) throw error;
      await this.#makeRoom(messages, publication);
    }
  }

  /** Removes the messages before the publication is stored. That loses nothing, because their sender keeps them until they are acknowledged. */
  async #makeRoom(messages: readonly JsMsg[], publication: Publication): Promise<void> {
    // The publication is due whether or not the server confirms. A message that it did not remove is delivered again.
    await Promise.allSettled(messages.map((message) => this.#server.remove(message)));
    await this.#outbox.add(publication);
  }

  /** The broker that has the conversation; undefined: not known yet. */
  async #winner(message: JsMsg, envelope: MessageEnvelope, { claims }: Batch): Promise<string | undefined> {
    const { conversationId, sequence } = envelope;
    // A first message always claims, in case the server has lost the claim.
    const known = claims.get(conversationId) ?? (sequence > 0 ? this.#owners.get(conversationId) : undefined);
    if (known !== undefined) return known;
    // An early message may claim, because its owner waits for the first. An Error would end the conversation instead.
    if (sequence > 0 && !isEarly(envelope)) {
      const winner = await this.#acrossOutages(() => this.#server.claimed(conversationId));
      if (winner !== undefined) return winner;
      if (message.info.deliveryCount < WAITS_FOR_FIRST) return void this.#later(message);
    }
    const claim = this.#acrossOutages(() => this.#server.claim(conversationId, this.#broker));
    claims.set(conversationId, claim);
    const owner = await claim;
    if (this.#owners.size >= OWNERS) this.#owners.clear();
    this.#owners.set(conversationId, owner);
    return owner;
  }

  async #acrossOutages<T>(work: () => Promise<T>): Promise<T> {
    return (await this.#server.link()).acrossOutages(work);
  }

  async #handOver(letters: readonly Letter[]): Promise<Delivered[]> {
    const [{ from }] = letters as [Letter];
    try {
      const deliveries = await this.#deliver(letters.map(({ envelope, since }) => aged(envelope, performance.now() - since)), { from });
      return letters.map((letter, at) => ({ ...letter, delivery: deliveries[at] }));
    } catch (error) {
      for (const { message } of letters) this.#later(message);
      this.#report(asError(error, "What arrived could not be delivered, which is tried again"));
      return [];
    }
  }

  /** Tells the senders and the server what came of the letters. */
  async #settle(letters: readonly Delivered[]): Promise<void> {
    /** Acknowledgements are cumulative: of several to the same side the highest will do. */
    const answers = new Map<string, { acknowledgement: Acknowledgement; messages: JsMsg[] }>();
    const sent: Promise<void>[] = [];
    letters.forEach(({ message, envelope, from, delivery }) => {
      const waits = this.#waits.get(message.seq) ?? 0;
      this.#waits.delete(message.seq);
      if (delivery?.status === "later" && delivery.after !== undefined && isForService(envelope) && isEarly(envelope)) this.#waitForEarlier(message, waits);
      else if (delivery === undefined || delivery.status === "later") this.#later(message, undefined, delivery?.after);
      else if (delivery.status === "refused") sent.push(this.#sendBack(message, from, delivery.reply));
      else if (delivery.acknowledgement === null) quietly(() => message.ack());
      else {
        const { acknowledgement } = delivery;
        const key = `${acknowledgement.conversationId} ${acknowledgement.fromInitiator} ${acknowledgement.toBroker}`;
        const answer = answers.get(key) ?? { acknowledgement, messages: [] };
        if (acknowledgement.sequence > answer.acknowledgement.sequence) answer.acknowledgement = acknowledgement;
        answer.messages.push(message);
        answers.set(key, answer);
      }
    });
    await Promise.all([...sent, ...[...answers.values()].map((answer) => this.#acknowledge(answer))]);
  }

  /** Unless the stream is full, the message stays at the server until the acknowledgement is there: delivered once more it gives the same one. */
  async #acknowledge({ acknowledgement, messages }: { acknowledgement: Acknowledgement; messages: readonly JsMsg[] }): Promise<void> {
    try {
      await this.#publishFor(messages, this.#answer(acknowledgement.toBroker, acknowledgement));
    } catch (error) {
      for (const message of messages) this.#later(message);
      this.#report(asError(error, "An acknowledgement could not be sent, which is tried again"));
      return;
    }
    for (const message of messages) quietly(() => message.ack());
  }

  async #sendBack(message: JsMsg, from: string, reply: MessageEnvelope | undefined): Promise<void> {
    try {
      if (reply !== undefined) await this.#publishFor([message], this.#answer(from, reply));
    } catch (error) {
      this.#later(message, error);
      return;
    }
    quietly(() => message.term());
  }

  /** Without a limit, early messages could fill the stream and keep out the one that they wait for. */
  #waitForEarlier(message: JsMsg, waits: number): void {
    if (waits >= WAITS_OF_EARLY) return this.#refuse(message, "an earlier message of its conversation has not been stored. Its sender still has both");
    this.#waits.set(message.seq, waits + 1);
    this.#later(message);
  }

  #refuse(message: JsMsg, reason: string): undefined {
    quietly(() => message.term());
    this.#report(new Error(`A message on the subject ${message.subject} was refused: ${reason}.`));
  }

  #later(message: JsMsg, error?: unknown, after?: number): undefined {
    const delay = after ?? doubled(LATER, message.info.deliveryCount - 1, LATEST);
    quietly(() => message.nak(Math.max(1, Math.round(delay))));
    if (error !== undefined) this.#report(asError(error, `A message on the subject ${message.subject} could not be claimed, forwarded or answered, so the server delivers it again`));
  }
}

export function asError(error: unknown, what: string): Error {
  return new Error(`${what}: ${wordsFor(error)}`, { cause: error });
}
