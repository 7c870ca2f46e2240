// Routes: where messages for far services go, as the wasm side calls it, in plain values; and what comes from there.
import type { FailureHeaders } from "../hooks/attempts.js";
import { Attempt } from "../client/attempt.js";
import { release } from "../wasm/release.js";
import { takeIncoming } from "../client/bodies.js";
import { unpack } from "../body/blobs.js";
import { describe, duration, items, options, text, whole } from "../../shared/check.js";
import { asyncDispose, HOOKS } from "../../shared/symbols.js";
import { isCodecError } from "../body/codec.js";
import { openRaw, reasonOf, type Core } from "../client/core.js";
import { encodeBody } from "../body/encode.js";
import { invalid, reading, safely, shown } from "../../shared/errors.js";
import type { RawBackoffs } from "../wasm/raw-activation.js";
import type { RawEnvelope, RawReply, RawSendResult, RawTransport } from "../wasm/raw.js";
import { withCauses } from "../../shared/causes.js";
import { throwIfFailed } from "../../shared/failed-response.js";
import { isOffline } from "../../shared/retry-later.js";
import type { Delivery, MessageEnvelope, Route, SendResult, Transport } from "../types/transmission.js";
import { validate } from "../client/validation.js";
import { keepZone } from "../../shared/zones.js";
import { hooksOf, withHooks } from "../hooks/hooks.js";

/** Messages per call, unless the route says another number. */
const BATCH = 50;

/** Hands envelopes to the broker; `via`: the names of the routes that they came by. */
export type Deliver = (envelopes: unknown, context: { from?: string } | undefined, via: readonly string[]) => Promise<Delivery[]>;

/** A route as it was given; removing it a second time does nothing. */
export interface GivenRoute extends AsyncDisposable { remove(): Promise<void> }

/** What is known of a transport that listens. */
interface Listening { routes: { name: string; number: number }[]; controller: AbortController; services: string; begin: () => void }

/** The routes of one broker. */
export class Routes {
  readonly #core: Core;
  readonly #deliver: Deliver;
  readonly #listening = new Map<Transport, Listening>();
  /** By the number of the route. */
  readonly #backoffs = new Map<number, RawBackoffs>();
  readonly #services = new Map<number, string>();

  constructor(core: Core, deliver: Deliver) {
    this.#core = core;
    this.#deliver = deliver;
  }

  async add(given: Route): Promise<GivenRoute> {
    const { service, transport, batch } = reading(() => readRoute(given));
    const listens = reading(() => counts(transport));
    const raw = openRaw(this.#core);
    const backoffs = raw.backoffs();
    let number: number;
    try {
      number = raw.route(service, rawTransport(transport, this.#core, backoffs), batch);
    } catch (error) {
      release(backoffs);
      throw reasonOf(this.#core, error);
    }
    this.#backoffs.set(number, backoffs);
    this.#services.set(number, service);
    if (listens) this.#listen(transport, { name: service, number });
    let removed: Promise<void> | undefined;
    const remove = (): Promise<void> => removed ??= this.#remove(transport, number);
    return { remove, [asyncDispose]: remove };
  }

  /** The services that others can send to may have changed. */
  servicesChanged(): void {
    if (this.#listening.size === 0) return;
    const services = this.#core.raw.targets().join("\n");
    for (const listening of this.#listening.values()) {
      if (listening.services === services) continue;
      listening.controller.abort();
      listening.begin();
    }
  }

  /** The services that have a route. */
  get services(): string[] {
    return [...this.#services.values()];
  }

  /** In how many milliseconds the routes probe each destination; negative if it is up. */
  get probes(): number[] {
    return [...this.#backoffs.values()].flatMap(probesOf);
  }

  /** Every destination counts as up again. */
  resume(): void {
    for (const backoffs of this.#backoffs.values()) backoffs.resume();
  }

  close(): void {
    for (const backoffs of this.#backoffs.values()) release(backoffs);
    this.#backoffs.clear();
    for (const { controller } of this.#listening.values()) controller.abort();
    this.#listening.clear();
  }

  async #remove(transport: Transport, number: number): Promise<void> {
    this.#services.delete(number);
    const backoffs = this.#backoffs.get(number);
    if (backoffs !== undefined) release(backoffs);
    this.#backoffs.delete(number);
    const listening = this.#listening.get(transport);
    if (listening !== undefined) {
      listening.routes = listening.routes.filter((route) => route.number !== number);
      if (listening.routes.length === 0) {
        this.#listening.delete(transport);
        listening.controller.abort();
      }
    }
    if (this.#core.closed === undefined) this.#core.raw.removeRoute(number);
  }

  #listen(transport: Transport, route: { name: string; number: number }): void {
    const known = this.#listening.get(transport);
    if (known !== undefined) {
      known.routes.push(route);
      return;
    }
    const listening: Listening = { routes: [route], controller: new AbortController(), services: "", begin: keepZone(() => this.#begin(transport, listening)) };
    this.#listening.set(transport, listening);
    listening.begin();
  }

  /** In a task of its own: what the application throws is told, and nobody waits for it. */
  #begin(transport: Transport, listening: Listening): void {
    const core = this.#core;
    const services = core.raw.targets();
    const controller = new AbortController();
    Object.assign(listening, { controller, services: services.join("\n") });
    const deliver = (envelopes: unknown, context?: { from?: string }): Promise<Delivery[]> =>
      this.#deliver(envelopes, context, listening.routes.map(({ name }) => name));
    const offerAgain = (): void => {
      for (const { number } of listening.routes) {
        // What fails is tried again by its time.
        if (core.closed === undefined && !controller.signal.aborted) core.raw.offerAgain(number).catch(() => {});
      }
    };
    void (async () => {
      await undefined;
      try {
        if (!controller.signal.aborted) await transport.listen?.(deliver, withHooks({ services, instanceId: core.raw.instanceId, signal: controller.signal, offerAgain }, { resume: () => resume(core) }));
      } catch (error) {
        if (controller.signal.aborted || core.closed !== undefined) return;
        const { name = "Error", message, code } = shown(error);
        core.raw.warn("transmission", name, `A transport can't listen: ${message}`, code);
      }
    })();
  }
}

function readRoute(given: Route): Required<Route> {
  const { service, transport, batch = BATCH } = options(given, "route", {
    service: text,
    transport: (value: unknown, argument: string): Transport => {
      if (typeof value !== "object" || value === null) throw invalid(argument, `must be a transport, not ${describe(value)}`);
      const { send, listen } = value as Partial<Record<string, unknown>>;
      if (typeof send !== "function") throw invalid(argument, "has no method send(): a transport hands envelopes over with it");
      if (listen !== undefined && typeof listen !== "function") throw invalid(`${argument}.listen`, "must be a method, if it is there");
      return value as Transport;
    },
    batch: (value: unknown, argument: string) => whole(value, argument, 1, 10_000),
  });
  if (service === undefined) throw invalid("route.service", "is missing: the name of the far service, or \"*\"");
  if (transport === undefined) throw invalid("route.transport", "is missing: what carries the messages there");
  return { service, transport, batch };
}

/** Ends the back-off of failed transmissions. If this fails, the conversations are retried at their own times. */
function resume(core: Core): void {
  safely(() => openRaw(core).resumeTransmission().catch(() => {}));
}

/** None once the route is removed. */
const probesOf = (backoffs: RawBackoffs): number[] => Array.from(backoffs.probes() ?? []);

/** A transport of the application's, for the wasm side. Rejections are `{ message }`. */
function rawTransport(transport: Transport, core: Core, backoffs: RawBackoffs): RawTransport {
  const running = new Set<Attempt>();
  // A route with several destinations goes on, and the transport holds back the requests for the one that is down.
  const probeIn = (): number | undefined => {
    const probes = probesOf(backoffs);
    return probes.length === 1 ? probes.find((ms) => ms >= 0) : undefined;
  };
  const call: RawTransport["send"] = keepZone(async (raws, history, signal) => {
    // Outside of the wasm side.
    await undefined;
    // A conversation stores only how many messages were sent and not refused.
    const applied = [...raws.keys()].slice(0, history.sent);
    const queue = raws[0]?.fromService ?? "";
    for (const pause of history.pauses) backoffs.loadPause(queue, ...pause);
    const number = backoffs.begin();
    const attempt = new Attempt({ core, queue, backoffs }, number, raws, { history, precedents: { applied, serverFailures: 0, attemptsLeft: null, outages: [] } });
    running.add(attempt);
    try {
      signal.throwIfAborted();
      const results = await send(transport, core, raws, attempt, signal);
      for (const result of results) if (result.status === "retry" && probeIn() !== undefined) result.after ??= backoffs.longWait();
      return { ...attempt.report(), results };
    } catch (error) {
      throw { message: withCauses(error) };
    } finally {
      attempt.end();
      backoffs.end(number);
      running.delete(attempt);
    }
  });
  return {
    send: call,
    sendEarly: (raws, history, signal) => call(raws.map((raw) => ({ ...raw, early: true })), history, signal),
    takesEarly: () => HOOKS in transport && hooksOf(transport).takesEarly === true,
    isSlow: () => isOffline() || probeIn() !== undefined,
    backOff: () => probeIn() ?? 0,
    needsMoreTime: () => [...running].some(({ deadline }) => deadline > performance.now()),
  };
}

async function send(transport: Transport, core: Core, raws: readonly RawEnvelope[], attempt: Attempt, signal: AbortSignal): Promise<RawSendResult[]> {
  const envelopes: MessageEnvelope[] = [];
  let unfit: RawSendResult | undefined;
  for (const raw of raws) {
    try {
      envelopes.push(await envelope(await core.codec?.row(raw) ?? raw));
    } catch (error) {
      // Unless the codec failed, it can't travel, ever. What comes behind it goes with the next call.
      unfit = isCodecError(error) ? { status: "retry", reason: error.message }
        : { status: "refused", code: 0, description: `The body can't be sent to another broker: ${shown(error).message}`, ...afterRefusal(undefined, counts(transport)) };
      break;
    }
  }
  const results = envelopes.length === 0 ? [] : await transport.send(envelopes, withHooks({ signal }, { attempt }));
  throwIfFailed(results);
  if (!Array.isArray(results)) throw new TypeError(`The transport must resolve with an array of results, not ${describe(results)}`);
  const read: RawSendResult[] = [];
  for (const [index, result] of items(results, "results").slice(0, envelopes.length).entries()) {
    const own = attempt.results.get((raws[index] as RawEnvelope).messageId);
    read.push(await readResult(core, result, counts(transport), own?.kind === "fail" ? own.headers : {}));
  }
  if (unfit !== undefined && read.length === envelopes.length) {
    read.push(unfit);
    if (unfit.status === "refused" && read.length < raws.length) read.push({ status: "retry", after: 0, reason: "It goes with the next call." });
  }
  return read;
}

/** Whether brokers are at its other end, which expect each number: a message that is left out would be waited for. */
const counts = (transport: Transport): boolean => typeof transport.listen === "function";

function afterRefusal(given: string | undefined, isCounted: boolean): { ends: boolean; after: number | undefined } {
  const then = given ?? (isCounted ? "end" : "hold");
  return { ends: then === "end", after: then === "error-queue" ? undefined : Infinity };
}

async function envelope({ body, packing, headers, ...raw }: RawEnvelope): Promise<MessageEnvelope> {
  return { v: 1, kind: "message", ...raw, headers: { ...headers }, ...await encodeBody(unpack(body, packing)) };
}

/** A result as it was given; one that makes no sense is no answer. */
async function readResult(core: Core, given: unknown, isCounted: boolean, { HttpStatus: _, HttpBody: __, ...keyHeaders }: FailureHeaders): Promise<RawSendResult> {
  try {
    if (typeof given !== "object" || given === null) throw invalid("result", `must be an object with a \`status\`, not ${describe(given)}`);
    const result = given as SendResult;
    switch (result.status) {
      case "acknowledged": {
        const { upTo, fromBroker, reply } = result;
        return {
          status: "acknowledged", upTo: upTo == null ? undefined : whole(upTo, "upTo", 0), fromBroker: fromBroker == null ? undefined : text(fromBroker, "fromBroker"),
          ...(reply != null && { reply: await readReply(core, reply) }),
        };
      }
      case "accepted": return { status: "accepted", retryAfter: amountOf(result.retryAfter, "retryAfter") ?? 60_000 };
      case "retry": return { status: "retry", after: amountOf(result.after, "after"), reason: String(result.reason ?? "") };
      case "refused": {
        const { code, description, then, httpStatus, httpBody } = result;
        return {
          status: "refused", code: Number.isFinite(code) ? code : 0, description: String(description ?? "It gave no reason."), ...afterRefusal(then, isCounted),
          headers: {
            ...(httpStatus != null && { HttpStatus: String(httpStatus) }), ...(httpBody != null && { HttpBody: String(httpBody) }), ...keyHeaders,
          },
        };
      }
      default: {
        const { status } = given as { status?: unknown };
        throw invalid("status", `must be "acknowledged", "accepted", "retry" or "refused", not ${typeof status === "string" ? JSON.stringify(status) : describe(status)}`);
      }
    }
  } catch (error) {
    return { status: "retry", reason: isCodecError(error) ? error.message : `The transport gave a result that can't be read: ${shown(error).message}` };
  }
}

function amountOf(value: unknown, name: string): number | undefined {
  if (value === undefined || value === null) return undefined;
  if (Number.isNaN(value)) throw invalid(name, "must be a number of milliseconds, not NaN");
  return duration(value, name);
}

/** A message that came with an answer: cloned, measured and validated as one that arrives. */
async function readReply(core: Core, given: unknown): Promise<RawReply> {
  const { messageType = "DEFAULT", body } = given as { messageType?: unknown; body?: unknown };
  const name = typeof messageType === "string" ? messageType : String(messageType);
  try {
    const taken = takeIncoming(core, name, body);
    const late = validate(core, "messageType", [name], [body], [taken], () => "body");
    await taken.ready;
    if (late !== undefined) {
      await late.ready;
      late.check();
    }
    return { messageType: name, body: taken.value, packing: taken.packing, size: taken.size };
  } catch (error) {
    // The reply would be dropped. Sending the message again brings it back.
    if (isCodecError(error)) throw error;
    return { messageType: name, body: undefined, packing: 0, size: 0, problem: shown(error).message };
  }
}
