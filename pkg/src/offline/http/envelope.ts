// Envelopes as they are, to an endpoint that speaks the wire protocol: it answers with acknowledgements, and with envelopes for this broker.
import { type AttemptContext, type AttemptResult, hooksOf } from "../../broker/add-on.js";
import { aged } from "../../shared/lifetime.js";
import { doubled } from "../../shared/waiting.js";
import { standaloneContext } from "./attempt.js";
import { EnvelopeRequests, type Answer, type Post } from "./envelope-request.js";
import type { TransportSettings } from "./options.js";
import { following, liftCallLimit, notDone } from "./send-results.js";
import type { Acknowledgement, Delivery, Envelope, MessageEnvelope, SendResult, Transport } from "../../broker/index.js";

/** Envelopes that are kept to be handed in again, or to be sent back. A server gives again what was not acknowledged. */
const MOST = 1_000;
const FIRST_PAUSE = 1_000;
const LONGEST_PAUSE = 60_000;
const FIRST_ATTEMPT = { mayBeApplied: false, refusedSince: undefined, serverFailures: 0 };
const PAUSED = { kind: "retry", reason: "", effect: "unsent", health: "unknown" } as const;

type Deliver = (envelopes: unknown) => Promise<Delivery[]>;
interface Listener { readonly deliver: Deliver; readonly signal: AbortSignal }
/** An envelope for this broker, and when its `lifetime` was right, by `performance.now()`. */
interface Incoming { readonly envelope: unknown; readonly since: number }

export function envelopeTransport(settings: TransportSettings): Transport {
  const link = new Link(settings);
  const standalone = standaloneContext();
  return {
    send: (envelopes, context) => link.send(envelopes, hooksOf(context).attempt ?? standalone, context.signal),
    listen: (deliver, { signal }) => link.listen({ deliver, signal }),
  };
}

/** One timer whose pause doubles each time, until it is reset. */
class Retry {
  #times = 0;
  #cancel: (() => void) | undefined;

  /** Does nothing while the timer is running. */
  start(signal: AbortSignal, work: () => void, atLeast = 0): void {
    if (this.#cancel !== undefined || signal.aborted) return;
    const cancel = this.#cancel = (): void => {
      clearTimeout(timer);
      signal.removeEventListener("abort", cancel);
      this.#cancel = undefined;
    };
    const timer = setTimeout(() => {
      cancel();
      work();
    }, Math.max(doubled(FIRST_PAUSE, this.#times, LONGEST_PAUSE), atLeast));
    signal.addEventListener("abort", cancel);
    this.#times += 1;
  }

  get isRunning(): boolean {
    return this.#cancel !== undefined;
  }

  stop(): void {
    this.#cancel?.();
  }

  reset(): void {
    this.stop();
    this.#times = 0;
  }
}

class Link {
  readonly #settings: TransportSettings;
  readonly #requests: EnvelopeRequests;
  /** Who is told of envelopes for this broker. */
  #listener: Listener | undefined;
  /** What goes back with the next request: by conversation and side, of which the last acknowledgement says it all. */
  readonly #owed = new Map<string, Envelope>();
  /** Envelopes are handed in one answer after the other. */
  #handing: Promise<unknown> = Promise.resolve();
  #isFlushing = false;
  /** How many owed envelopes the flush has yet to send. What is owed after them waits for its own turn. */
  #toFlush = 0;
  readonly #flushing = new Retry();
  /** What the broker wants later, each once: the server repeats it in every answer until it is acknowledged. */
  readonly #later = new Map<string, Incoming>();
  readonly #redelivering = new Retry();
  /** Runs while the server wants no request. Messages are held back by their route, which also stores the pause. */
  readonly #pause = new Retry();
  /** By `performance.now()`. */
  #pauseEnd = 0;
  /** Of the last call. The flush has no context of its own, and tells the route of a pause through this one. */
  #lastContext: AttemptContext | undefined;

  constructor(settings: TransportSettings) {
    this.#settings = settings;
    this.#requests = new EnvelopeRequests(settings);
  }

  listen(listener: Listener): void {
    if (listener.signal.aborted) return;
    this.#listener = listener;
    // The timers have ended with the previous listener.
    if (this.#pauseEnd > performance.now()) this.#startPause(this.#pauseEnd - performance.now());
    this.#owe([]);
    this.#redeliverLater(0);
  }

  /** Sends the messages in as many requests as their size needs, one after the other. */
  async send(messages: readonly MessageEnvelope[], context: AttemptContext, signal: AbortSignal): Promise<SendResult[]> {
    this.#lastContext = context;
    liftCallLimit(context, this.#settings);
    const call = { since: context.now(), context, signal };
    const results: SendResult[] = [];
    for (;;) {
      const ofRequest = await this.#sendFirst(messages.slice(results.length), call);
      results.push(...ofRequest);
      const rest = ofRequest.map(following).find(Boolean);
      if (rest !== undefined || results.length === messages.length) return messages.map((_, index) => results[index] ?? rest as SendResult);
      // The server repeats its messages in the next answer unless they are acknowledged by then.
      await this.#handing;
    }
  }

  /** Sends the messages that fit into one request, and gives their results. What is owed goes along as far as there is room. */
  async #sendFirst(waiting: readonly MessageEnvelope[], call: Pick<Post, "since" | "context" | "signal">, takesOwed = true): Promise<SendResult[]> {
    const messages = waiting.slice(0, this.#requests.fitting(waiting));
    const owed = takesOwed ? this.#take(messages) : [];
    const result = await this.#post({ ...call, envelopes: [...owed, ...messages], messageId: messages[0]?.messageId ?? "" });
    if (result.kind === "done") {
      const answer = result.value as Answer;
      // The results are stored only when the call ends. Until then, acknowledgements are handed in, so that a reload loses no progress.
      this.#receive(answer, messages.length === waiting.length ? messages : []);
      return messages.map((message) => resultFor(message, answer));
    }
    if (result.kind === "retry") this.#owe(owed, result.after);
    if (isTooLarge(result)) this.#owe(owed);
    // It may be what goes back that is refused, or a request that is too large where each of its messages is not.
    if (result.kind === "fail" && (owed.length > 0 || (isTooLarge(result) && messages.length > 1))) return this.#sendFirst(waiting, call, false);
    return messages.map(() => notDone(result, "end"));
  }

  /** A pause that the request begins, or is held back by, also holds for the flush. */
  async #post({ context, ...post }: Post): Promise<AttemptResult<Answer>> {
    const pause = (destination: string, ms: number): void => {
      context.pause?.(destination, ms);
      this.#pauseFlush(ms);
    };
    const result = await this.#requests.post({ ...post, context: { now: () => context.now(), run: context.run.bind(context), pause } });
    if (result.kind === "retry" && result.why?.kind === "paused") this.#pauseFlush(result.after ?? 0);
    return result;
  }

  // ── envelopes for this broker ──

  /** Hands in what came, unless it says no more than the results of `sent` do. */
  #receive({ envelopes, since }: Answer, sent: readonly MessageEnvelope[] = []): void {
    const isNews = envelopes.some((envelope) => !sent.some((each) => isAcknowledgementOf(envelope, each)));
    if (!isNews) return;
    // Acknowledgements first: they say which broker the messages of a conversation may come from.
    const isMessage = (envelope: unknown): boolean => (envelope as { kind?: unknown } | null)?.kind === "message";
    this.#handInSoon([...envelopes.filter((envelope) => !isMessage(envelope)), ...envelopes.filter(isMessage)].map((envelope) => ({ envelope, since })));
  }

  #handInSoon(incoming: readonly Incoming[]): void {
    // The broker is closed, or its storage fails: the server gives again what nobody has acknowledged.
    this.#handing = this.#handing.then(() => this.#handIn(incoming)).catch(() => {});
  }

  async #handIn(incoming: readonly Incoming[]): Promise<void> {
    const listener = this.#listener;
    if (listener === undefined || listener.signal.aborted) return;
    const envelopes = incoming.map(({ envelope, since }) => aged(envelope, performance.now() - since));
    let wait = 0;
    let hasNews = false;
    for (const [index, delivery] of (await listener.deliver(envelopes)).entries()) {
      if (delivery.status === "later") {
        const { kind, conversationId, fromInitiator, sequence } = Object(envelopes[index]) as Partial<Envelope>;
        if (this.#later.size < MOST) this.#later.set(JSON.stringify([kind, conversationId, fromInitiator, sequence]), incoming[index] as Incoming);
        wait = Math.max(wait, delivery.after ?? 0);
      } else if (delivery.status === "refused") {
        if (delivery.reply !== undefined) this.#owe([delivery.reply]);
      } else {
        hasNews ||= delivery.status === "stored";
        if (delivery.acknowledgement !== null) this.#owe([delivery.acknowledgement]);
      }
    }
    this.#redeliverLater(wait);
    // Repeats and refusals are answered after a pause: a server that ignores the answers would cause an endless loop.
    if (hasNews) {
      this.#flushing.reset();
      void this.#flush(listener.signal);
    }
  }

  #redeliverLater(wait: number): void {
    if (this.#later.size === 0 || this.#listener === undefined) return this.#redelivering.reset();
    this.#redelivering.start(this.#listener.signal, () => {
      this.#handInSoon([...this.#later.values()]);
      this.#later.clear();
    }, wait);
  }

  // ── what goes back ──

  /** They go with the next request, or by themselves after a pause of at least `after` milliseconds. */
  #owe(envelopes: readonly Envelope[], after?: number): void {
    for (const envelope of envelopes) {
      const { kind, conversationId, fromInitiator, sequence } = envelope;
      const key = `${kind}/${conversationId}/${fromInitiator}`;
      const known = this.#owed.get(key);
      if (known !== undefined && known.sequence > sequence) continue;
      if (known !== undefined || this.#owed.size < MOST) this.#owed.set(key, envelope);
    }
    const signal = this.#listener?.signal;
    if (after !== undefined) this.#flushing.stop();
    if (signal !== undefined && this.#owed.size > 0) this.#flushing.start(signal, () => void this.#flush(signal), after);
  }

  /** Takes as much of what is owed as fits into a request beside `messages`. */
  #take(messages: readonly MessageEnvelope[] = []): Envelope[] {
    const count = this.#requests.fitting([...messages, ...this.#owed.values()]) - messages.length;
    const taken = [...this.#owed].slice(0, count);
    for (const [key] of taken) this.#owed.delete(key);
    return taken.map(([, envelope]) => envelope);
  }

  /** A pause never shortens an earlier one. */
  #pauseFlush(ms: number): void {
    if (performance.now() + ms <= this.#pauseEnd) return;
    this.#pauseEnd = performance.now() + ms;
    this.#startPause(ms);
  }

  #startPause(ms: number): void {
    const signal = this.#listener?.signal;
    this.#pause.reset();
    if (signal !== undefined) this.#pause.start(signal, () => void this.#flush(signal), ms);
  }

  /** Sends back what is owed, until the server has nothing new to say. */
  async #flush(signal: AbortSignal): Promise<void> {
    this.#toFlush = this.#owed.size;
    if (this.#isFlushing) return;
    this.#isFlushing = true;
    const context: Post["context"] = {
      now: () => Date.now(),
      // A pause may have begun while the request waited for a connection.
      run: async (_id, _destination, send) => (this.#pause.isRunning ? PAUSED : send(FIRST_ATTEMPT)),
      pause: (destination, ms) => this.#lastContext?.pause?.(destination, ms),
    };
    while (this.#toFlush > 0 && this.#owed.size > 0 && !this.#pause.isRunning) {
      const owed = this.#take();
      this.#toFlush -= owed.length;
      const result = await this.#post({ envelopes: owed, messageId: "", since: context.now(), context, signal });
      if (result.kind === "retry") {
        this.#owe(owed, result.after);
        break;
      }
      if (result.kind === "done") {
        this.#receive(result.value as Answer);
      } else if (isTooLarge(result) && owed.length > 1) {
        this.#toFlush += owed.length;
        this.#owe(owed);
      }
    }
    this.#isFlushing = false;
  }
}

const isTooLarge = (result: AttemptResult): boolean => result.kind === "fail" && result.why?.status === 413;

function isAcknowledgementOf(given: unknown, envelope: MessageEnvelope): given is Acknowledgement {
  if (typeof given !== "object" || given === null) return false;
  const { kind, v, conversationId, fromInitiator, sequence, fromBroker, toBroker } = given as Partial<Acknowledgement>;
  return v === 1 && kind === "acknowledgement" && conversationId === envelope.conversationId && fromInitiator === envelope.fromInitiator && toBroker === envelope.fromBroker
    && typeof fromBroker === "string" && (envelope.toBroker === null || envelope.toBroker === fromBroker) && Number.isSafeInteger(sequence) && (sequence as number) >= envelope.sequence;
}

/** A server that says nothing of a message has taken it, and acknowledges it later, unless it asks for it again `after` a time. */
function resultFor(envelope: MessageEnvelope, { envelopes, after }: Answer): SendResult {
  const found = envelopes.filter((given) => isAcknowledgementOf(given, envelope)).sort((one, other) => other.sequence - one.sequence)[0];
  if (found === undefined && after !== undefined) return { status: "retry", after, reason: "The server cannot take it now." };
  return found === undefined ? { status: "accepted" } : { status: "acknowledged", upTo: found.sequence, fromBroker: found.fromBroker };
}
