// Envelopes as they are, to an endpoint that speaks the wire protocol: it answers with acknowledgements, and with envelopes for this broker.
import { doubled } from "../util/waiting.js";
import { parseEnvelopes } from "../util/parse-json.js";
import { judge, readUpTo, retryAfter, text, type Answer } from "./answer.js";
import { exchange, limited, textOf, tookLonger } from "./call.js";
import type { TransportSettings } from "./options.js";
import type { Acknowledgement, Delivery, Envelope, MessageEnvelope, SendResult, Transport } from "../types/transmission.js";

/** A server with more to say says it in parts: what is longer is not read. */
const LONGEST_ANSWER = 16 * 1024 * 1024;
/** Envelopes that are kept to be handed in again, or to be sent back. A server gives again what was not acknowledged. */
const MOST = 1_000;
const FIRST_PAUSE = 1_000;
const LONGEST_PAUSE = 60_000;

type Deliver = (envelopes: unknown) => Promise<Delivery[]>;
type Posted = Exclude<Answer, { kind: "done" }> | { readonly kind: "done"; readonly envelopes: unknown[]; readonly after: number | undefined };
interface Listener { readonly deliver: Deliver; readonly signal: AbortSignal }

export function envelopeTransport(settings: TransportSettings): Transport {
  const link = new Link(settings);
  return {
    send: (envelopes, { signal }) => link.send(envelopes, signal),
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
  readonly #later = new Map<string, unknown>();
  readonly #redelivering = new Retry();
  /** The length of the shortest request that the server has refused as too large. */
  #tooLarge = Infinity;

  constructor(settings: TransportSettings) {
    this.#settings = settings;
  }

  listen(listener: Listener): void {
    if (listener.signal.aborted) return;
    this.#listener = listener;
    // The timers have ended with the previous listener.
    this.#owe([]);
    this.#redeliverLater(0);
  }

  async send(envelopes: readonly MessageEnvelope[], signal: AbortSignal, owed = this.#take()): Promise<SendResult[]> {
    let posted: Posted;
    try {
      posted = await this.#post([...owed, ...envelopes], signal);
      // It may be what goes back that is refused.
      if (posted.kind === "refused" && owed.length > 0) {
        if (posted.status === 413) this.#owe(owed);
        return await this.send(envelopes, signal, []);
      }
    } catch (error) {
      this.#owe(owed);
      return envelopes.map(() => ({ status: "retry", reason: textOf(error) }));
    }
    if (posted.kind === "retry") {
      const { after, reason } = posted;
      this.#owe(owed, after);
      return envelopes.map(() => ({ status: "retry", ...(after !== undefined && { after }), reason }));
    }
    if (posted.kind === "refused") {
      const { status, description, body } = posted;
      if (status === 413 && envelopes.length > 1) return this.#sendHalves(envelopes, signal);
      return envelopes.map(() => ({ status: "refused", code: status, description, then: "end", httpStatus: status, httpBody: body }));
    }
    this.#receive(posted.envelopes, envelopes);
    return envelopes.map((envelope) => resultFor(envelope, posted.envelopes, posted.after));
  }

  /** A request may be too large where each of its messages is not. */
  async #sendHalves(envelopes: readonly MessageEnvelope[], signal: AbortSignal): Promise<SendResult[]> {
    const middle = envelopes.length >> 1;
    const first = await this.send(envelopes.slice(0, middle), signal, []);
    const last = first.find(({ status }) => status === "retry" || status === "refused");
    const rest = envelopes.slice(middle);
    if (last === undefined) return [...first, ...await this.send(rest, signal, [])];
    return [...first, ...rest.map((): SendResult => ({ ...(last.status === "retry" ? last : {}), status: "retry", reason: "Waits for the message before it." }))];
  }

  async #post(envelopes: readonly Envelope[], signal: AbortSignal): Promise<Posted> {
    const settings = this.#settings;
    const body = JSON.stringify(envelopes);
    // A single envelope is always tried: only the server may refuse it for good.
    if (envelopes.length > 1 && body.length >= this.#tooLarge) return { kind: "refused", status: 413, description: "", body: "" };
    const headers = await limited(settings.timeout, signal, tookLonger("Asking for the headers", settings.timeout), () => settings.headers(settings.url, { method: "POST" }));
    headers.set("content-type", "application/json");
    const call = { input: settings.url, init: { method: "POST", redirect: "manual", headers, body } as const };
    return exchange<Posted>(call, settings, signal, async (arrived) => {
      const answer = await judge(arrived);
      if (arrived.response.status === 413) this.#tooLarge = Math.min(this.#tooLarge, body.length);
      if (answer.kind !== "done") return answer;
      const content = await readUpTo(arrived, LONGEST_ANSWER);
      if (!content.isWhole) return { kind: "retry", after: undefined, reason: `The answer has more than ${LONGEST_ANSWER} bytes: let the server say it in parts.` };
      let value: unknown;
      try {
        value = parseEnvelopes(text(content));
      } catch {
        value = undefined;
      }
      if (!Array.isArray(value)) return { kind: "retry", after: undefined, reason: `The server answered ${arrived.response.status}, but with no JSON array of envelopes: does it speak the wire protocol?` };
      return { kind: "done", envelopes: value as unknown[], after: retryAfter(arrived.response.headers) };
    });
  }

  // ── envelopes for this broker ──

  /** Hands in what came, unless it says no more than the results of `sent` do. */
  #receive(envelopes: readonly unknown[], sent: readonly MessageEnvelope[] = []): void {
    const isNews = envelopes.some((envelope) => !sent.some((each) => isAcknowledgementOf(envelope, each)));
    if (!isNews) return;
    // Acknowledgements first: they say which broker the messages of a conversation may come from.
    const isMessage = (envelope: unknown): boolean => (envelope as { kind?: unknown } | null)?.kind === "message";
    this.#handInSoon([...envelopes.filter((envelope) => !isMessage(envelope)), ...envelopes.filter(isMessage)]);
  }

  #handInSoon(envelopes: readonly unknown[]): void {
    // The broker is closed, or its storage fails: the server gives again what nobody has acknowledged.
    this.#handing = this.#handing.then(() => this.#handIn(envelopes)).catch(() => {});
  }

  async #handIn(envelopes: readonly unknown[]): Promise<void> {
    const listener = this.#listener;
    if (listener === undefined || listener.signal.aborted) return;
    let wait = 0;
    let hasNews = false;
    for (const [index, delivery] of (await listener.deliver(envelopes)).entries()) {
      if (delivery.status === "later") {
        const { kind, conversationId, fromInitiator, sequence } = Object(envelopes[index]) as Partial<Envelope>;
        if (this.#later.size < MOST) this.#later.set(JSON.stringify([kind, conversationId, fromInitiator, sequence]), envelopes[index]);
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

  #take(most = MOST): Envelope[] {
    const taken = [...this.#owed].slice(0, most);
    for (const [key] of taken) this.#owed.delete(key);
    return taken.map(([, envelope]) => envelope);
  }

  /** Sends back what is owed, until the server has nothing new to say. */
  async #flush(signal: AbortSignal): Promise<void> {
    this.#toFlush = this.#owed.size;
    if (this.#isFlushing) return;
    this.#isFlushing = true;
    let owed: Envelope[] = [];
    let most = MOST;
    try {
      while (this.#toFlush > 0 && this.#owed.size > 0) {
        owed = this.#take(most);
        this.#toFlush -= owed.length;
        const posted = await this.#post(owed, signal);
        if (posted.kind === "retry") {
          this.#owe(owed, posted.after);
          return;
        }
        if (posted.kind === "done") {
          this.#receive(posted.envelopes);
        } else if (posted.status === 413 && owed.length > 1) {
          most = owed.length >> 1;
          this.#toFlush += owed.length;
          this.#owe(owed);
        }
      }
    } catch {
      this.#owe(owed);
    } finally {
      this.#isFlushing = false;
    }
  }
}

function isAcknowledgementOf(given: unknown, envelope: MessageEnvelope): given is Acknowledgement {
  if (typeof given !== "object" || given === null) return false;
  const { kind, v, conversationId, fromInitiator, sequence, fromBroker, toBroker } = given as Partial<Acknowledgement>;
  return v === 1 && kind === "acknowledgement" && conversationId === envelope.conversationId && fromInitiator === envelope.fromInitiator && toBroker === envelope.fromBroker
    && typeof fromBroker === "string" && (envelope.toBroker === null || envelope.toBroker === fromBroker) && Number.isSafeInteger(sequence) && (sequence as number) >= envelope.sequence;
}

/** A server that says nothing of a message has taken it, and acknowledges it later, unless it asks for it again `after` a time. */
function resultFor(envelope: MessageEnvelope, answer: readonly unknown[], after: number | undefined): SendResult {
  const found = answer.filter((given) => isAcknowledgementOf(given, envelope)).sort((one, other) => other.sequence - one.sequence)[0];
  if (found === undefined && after !== undefined) return { status: "retry", after, reason: "The server cannot take it now." };
  return found === undefined ? { status: "accepted" } : { status: "acknowledged", upTo: found.sequence, fromBroker: found.fromBroker };
}
