import { unlessAborted } from "../shared/abort.js";
import { activate, type Drained, OWNER, type Owner } from "./features/activation.js";
import { bindMembers } from "./util/bind.js";
import { abortSignal, flag, instant, options, text } from "../shared/check.js";
import type { Watched } from "./hooks/clock-hook.js";
import { refuseClone } from "./client/conversation.js";
import { closedError, openRaw, rethrowOf, type Core } from "./client/core.js";
import { DelayedCalls } from "./client/delayed.js";
import { deliver } from "./features/deliver.js";
import { normalise, queueOptions, remember, serviceChange } from "./client/definitions.js";
import { logWarning, warnOfLimits } from "./client/warnings.js";
import { asyncDispose, HOOKS } from "../shared/symbols.js";
import { fromRaw, reading, safely } from "../shared/errors.js";
import { onResume } from "./util/resume.js";
import { announce, fire, fireCritical } from "./client/events.js";
import { noting } from "./client/failure-events.js";
import { swapInstanceId } from "../shared/eviction.js";
import { cancelFilter, discardFilter, redriveFilter, retryFilter } from "./client/filters.js";
import { Hints } from "./client/hints.js";
import { EMPTY_NOTICE } from "./client/hints/channel.js";
import { Line } from "./client/line.js";
import { deleteStagedBodies } from "./client/placeholders.js";
import { Leaving } from "./features/leaving.js";
import { noteRead } from "./util/direct-reads.js";
import { brokerStats } from "./body/messages.js";
import { OutcomeWaits } from "./features/outcome.js";
import { relaySource, RunningRelay } from "./features/relay.js";
import { prepareBodies } from "./features/staged-bodies.js";
import { Reporter } from "./hooks/report.js";
import { Routes, type GivenRoute } from "./features/routes.js";
import type { CloseReason, Notice, OwnValidation, PreparedBodies, RawBroker } from "./wasm/raw.js";
import { release } from "./wasm/release.js";
import { request } from "./features/request.js";
import { retryWith } from "./client/retry-with.js";
import { watched } from "./features/watched.js";
import { cancelTime, type Staged } from "./util/staged.js";
import { transact, type UnitOfWork } from "./client/transaction.js";
import { onTrap, terminated } from "./wasm/trap.js";
import { allMade, nextTurn } from "./util/turns.js";
import { outsideAngular } from "../shared/zones.js";
import type { Activation, ActivationOptions, Handler } from "./types/activation.js";
import type { Broker, Transaction } from "./types/broker.js";
import type { Definitions, QueueOptions, ServiceChange } from "./types/definitions.js";
import type { DelayedMessages } from "./types/delayed.js";
import type { Delivery, Route } from "./types/transmission.js";
import type { FailedFilter, Message } from "./types/messages.js";
import type { Relay, RelaySource } from "./types/outbox.js";
import type { Outcome } from "./types/outcomes.js";
import type { PendingFilter } from "./types/pending.js";
import type { BeginDialog, Instant, MessageId, SendOptions } from "./types/verbs.js";
import { Users } from "./client/users.js";
import { bodyKey } from "./client/validation.js";
import { forward } from "./client/forward.js";
import { type ForwardedVerbs, VERB_NAMES, VerbCalls, VERBS } from "./client/verbs.js";
import { type ForwardedViews, VIEW_NAMES, ViewCalls } from "./client/views.js";
import type { Hooks } from "./hooks/hooks.js";
import { brokerHooks } from "./features/hooks.js";

// The import must work where there is neither (on a server); opening a broker needs both.
const Target = (globalThis.EventTarget ?? Object) as typeof EventTarget;

export interface PocketBroker extends ForwardedVerbs, ForwardedViews {}

/** A broker of its own over the context's one connection. */
export class PocketBroker extends Target implements Broker {
  readonly name: string;
  readonly instanceId: string;
  readonly #core: Core;
  readonly #errorQueues: readonly string[];
  readonly #line = new Line();
  readonly #verbs: VerbCalls;
  readonly #views: ViewCalls;
  readonly #open = new Set<UnitOfWork>();
  readonly #owner: Owner;
  readonly #outcomes: OutcomeWaits;
  readonly #routes: Routes;
  readonly #reporter: Reporter;
  readonly #stopResuming: () => void;
  readonly #leaving: Leaving | undefined;
  /** In a microtask, because closing runs the application's listeners. */
  readonly #terminate = (error: unknown): void => queueMicrotask(() => {
    this.closed("closed");
    fireCritical(this, "store", error);
  });
  #lastInstanceId: (() => string | null) | undefined;
  #closing: Promise<void> | undefined;
  #announced = false;

  constructor(name: string, raw: RawBroker, settings: Pick<Core, "limits" | "codec" | "sleep">, errorQueues: readonly string[], isStored: boolean) {
    super();
    this.name = name;
    this.#errorQueues = errorQueues;
    this.instanceId = raw.instanceId;
    raw.setNextTask(nextTurn);
    raw.onWarning(logWarning);
    const core: Core = {
      name, raw, ...settings, line: this.#line, incoming: new Line(),
      hints: new Hints(this, {
        changed: (queue, subjects) => { if (core.closed === undefined) announce(this, { ...EMPTY_NOTICE, queues: [queue], subjects: subjects ?? null, failures: subjects === undefined }); },
        progress: (report) => { if (core.closed === undefined) queueMicrotask(() => fire(this, "progress", report)); },
        staged: () => queueMicrotask(() => this.#leaving?.relayInTurn()),
      }),
      users: new Users(name, isStored, () => openRaw(core) && this.#views), unstored: new Map(), asking: new Set(),
      validators: raw.validators, storesBlobs: undefined, activations: 0, closed: undefined, readers: (queue) => this.#readers(queue),
    };
    this.#core = core;
    this.#owner = { core, open: this.#open, activations: new Set() };
    this.#views = new ViewCalls(core, () => this.#verbs);
    this.#leaving = isStored ? new Leaving(core) : undefined;
    this.#verbs = new VerbCalls({ core, line: () => this.#line, target: () => openRaw(core), views: this.#views, speaker: () => this.#verbs, storer: this.#leaving });
    this.#outcomes = new OutcomeWaits(core, this.#views);
    this.#routes = new Routes(core, (envelopes, context, via) => deliver(core, envelopes, context, via));
    this.#reporter = new Reporter(this.instanceId, async () => ({
      stats: brokerStats(await raw.stats().catch(rethrowOf(core)), core.activations),
      readers: [...this.#owner.activations].map(({ queue, readers }) => [queue, readers]),
      routes: this.#routes.services,
    }));
    // If this fails, each wait ends at its own time.
    this.#stopResuming = onResume(() => safely(() => openRaw(core).resumeQueues([]).catch(() => {})));
    onTrap.add(this.#terminate);
    core.hints.opened();
    if (!("send" in this)) PocketBroker.#forward();
    bindMembers(this);
    refuseClone(this);
  }

  /** Enables `storage-lost`. `given` is the application's own record of the last instance id. */
  detectLoss(given: string | undefined): void {
    this.#lastInstanceId = () => {
      const noted = swapInstanceId(this.name, this.instanceId);
      return given ?? noted;
    };
  }

  /** Relays what pages have stored while they were being left, and lets this one do the same. Then starts the relay. Never rejects. */
  static async takeOver(broker: PocketBroker, defining: Promise<void>): Promise<void> {
    await Promise.all([broker.#leaving?.open(defining), defining.catch(() => {})]);
    if (broker.#core.closed === undefined) broker.#core.raw.wakeRelay();
  }

  static prepare(broker: PocketBroker, records: readonly Staged[]): Promise<PreparedBodies> { return prepareBodies(broker.#core, records); }

  // A loss predates `openBroker`, so the check waits for the first listener. However late that is added, it cannot miss the event.
  override addEventListener(type: string, listener: any, options?: AddEventListenerOptions | boolean): void {
    super.addEventListener(type, noting(type, listener), options);
    if (type !== "storage-lost" || this.#core.closed !== undefined) return;
    const { instanceId } = this;
    const lostInstanceId = this.#lastInstanceId?.() ?? instanceId;
    this.#lastInstanceId = undefined;
    if (lostInstanceId !== instanceId) queueMicrotask(() => fire(this, "storage-lost", { lostInstanceId, instanceId }));
  }

  override removeEventListener(type: string, listener: any, options?: EventListenerOptions | boolean): void {
    super.removeEventListener(type, noting(type, listener), options);
  }

  async define(definitions: Definitions): Promise<Broker> {
    const normalised = reading(() => normalise(definitions));
    await openRaw(this.#core).define(normalised.raw).catch(rethrowOf(this.#core));
    for (const [queue, changes] of normalised.raw.queues ?? []) if (this.#errorQueues.includes(queue)) warnOfLimits(this.#core.raw, queue, changes);
    this.#routes.servicesChanged();
    remember(this.#core, normalised);
    return this;
  }

  async alterQueue(name: string, options: QueueOptions): Promise<void> {
    let body: OwnValidation | undefined;
    const [queue, changes] = reading(() => [text(name, "name"), queueOptions(options, "options", (own) => { body = own; })] as const);
    await this.#inTurn((raw) => raw.alterQueue(queue, changes));
    if (this.#errorQueues.includes(queue)) warnOfLimits(this.#core.raw, queue, changes);
    if (body !== undefined) this.#core.validators.set(bodyKey(queue), body);
  }

  async dropQueue(name: string): Promise<void> {
    const queue = reading(() => text(name, "name"));
    await this.#inTurn((raw) => raw.dropQueue(queue));
  }

  async alterService(name: string, change: ServiceChange): Promise<void> {
    const [service, changes] = reading(() => [text(name, "name"), serviceChange(change, "change")] as const);
    await this.#inTurn((raw) => raw.alterService(service, changes));
    this.#routes.servicesChanged();
  }

  async dropService(name: string): Promise<void> {
    const service = reading(() => text(name, "name"));
    await this.#inTurn((raw) => raw.dropService(service));
    this.#routes.servicesChanged();
  }

  transaction<T>(work: (tx: Transaction) => Promise<T> | T, options?: { signal?: AbortSignal }): Promise<T> {
    return transact(this.#core, this.#open, work, options);
  }

  activate<B = any>(queue: string, handler: Handler<B>, options?: ActivationOptions): Activation {
    return activate(this.#owner, queue, handler, options, false);
  }

  async drain<B = any>(queue: string, handler: Handler<B>, options?: ActivationOptions): Promise<Drained> {
    return activate(this.#owner, queue, handler, options, true).drained();
  }

  request(dialog: BeginDialog & { timeout?: number; signal?: AbortSignal }, messageType: string, body?: unknown, options?: SendOptions): Promise<Message> {
    return request(this.#core, this.#open, dialog, messageType, body, options);
  }

  relay(source?: RelaySource): Relay {
    const names = reading(() => relaySource(source, this.name));
    return outsideAngular(() => new RunningRelay(this.#core, this, names));
  }

  outcome<R>(queue: string, messageId: MessageId, options?: { timeout?: number; signal?: AbortSignal }): Promise<Outcome<R>> {
    return this.#outcomes.wait<R>(queue, messageId, options);
  }

  async cancel(queue: string, filter: PendingFilter, given?: { running?: boolean }): Promise<number> {
    const [name, which, { running }] = reading(() => [text(queue, "queue"), cancelFilter(filter), options(given, "options", { running: flag })] as const);
    const at = cancelTime();
    const count = await this.#inTurn((raw) => raw.cancelPending(name, which, running === true, at));
    if (count > 0) await deleteStagedBodies(this.#core, name);
    return count;
  }

  async retryNow(queue: string, filter?: PendingFilter): Promise<number> {
    const [name, which] = reading(() => [text(queue, "queue"), retryFilter(filter)] as const);
    if (which.messageId) this.#core.users.release(which.messageId);
    return this.#inTurn((raw) => raw.retryNow(name, which));
  }

  async retryWith(queue: string, messageId: MessageId, body: unknown): Promise<boolean> {
    return retryWith(this.#core, queue, messageId, body);
  }

  async returnToSource(filter?: FailedFilter): Promise<number> {
    const which = reading(() => redriveFilter(filter));
    return this.#inTurn((raw) => raw.redrive(which, false));
  }

  async discardFailed(filter: FailedFilter): Promise<number> {
    const which = reading(() => discardFilter(filter));
    return this.#inTurn((raw) => raw.redrive(which, true));
  }

  async purgeArchive(before: Instant): Promise<number> {
    const time = reading(() => instant(before, "before"));
    return this.#inTurn((raw) => raw.purgeArchive(time));
  }

  route(route: Route): Promise<GivenRoute> { return this.#routes.add(route); }

  deliver(envelopes: unknown, context?: { from?: string }): Promise<Delivery[]> { return deliver(this.#core, envelopes, context); }

  async transmit(given?: { signal?: AbortSignal }): Promise<{ sent: number; remaining: number }> {
    const { signal } = reading(() => options(given, "options", { signal: abortSignal }));
    signal?.throwIfAborted();
    this.#routes.resume();
    return unlessAborted(this.#inTurn((raw) => raw.transmit()), signal);
  }

  async poll(): Promise<number> { return this.#inTurn((raw) => raw.poll()); }

  close(): Promise<void> {
    return this.#closing ??= this.#close();
  }

  async #close(): Promise<void> {
    const waiting = this.#line.idle().catch(() => {});
    this.#shut("closed");
    await waiting;
    if (this.#reporter.isWatched) await this.#reporter.send(true);
    try {
      await this.#core.raw.close();
      // Received rows are gone from storage, and the application may end its worker next.
      await allMade();
    } catch (error) {
      if (error !== terminated) throw fromRaw(error);
    } finally {
      this.#announce();
    }
  }

  /** What the wasm side has to tell. */
  noticed(notice: Notice): void {
    if (this.#core.closed !== undefined) return;
    if (notice.inspect) return void this.#reporter.send(false);
    if (notice.hint) return this.#core.hints.receive(notice.hint);
    this.#core.hints.updatePollError(notice);
    for (const { attempt } of this.#open) attempt?.notify(notice.queues);
    for (const { reason, message } of notice.dropped) this.#reporter.dropped(reason, message);
    this.#outcomes.changed(notice.queues, notice.subjects);
    announce(this, notice);
    this.#routes.servicesChanged();
  }

  /** The wasm side has closed. */
  closed(reason: CloseReason): void {
    this.#shut(reason);
    queueMicrotask(() => this.#announce());
  }

  /** For a test clock. */
  watched(): Watched { return watched(this.#owner, this.#routes); }

  get [OWNER](): Owner { return this.#owner; }
  get [VERBS](): VerbCalls { return this.#verbs; }

  get [HOOKS](): Hooks {
    const addEventListener = super.addEventListener.bind(this) as Broker["addEventListener"];
    return { broker: brokerHooks(this.#owner, this.#views, this.#reporter, { instanceId: this.instanceId, addEventListener, broker: this }) };
  }

  /** Makes a call after the sends before it, whose bodies may not be ready yet. */
  #inTurn<T>(task: (raw: RawBroker) => Promise<T>): Promise<T> {
    return this.#line.run(openRaw(this.#core), task).catch(rethrowOf(this.#core));
  }

  #shut(reason: CloseReason): void {
    if (this.#core.closed !== undefined) return;
    this.#core.closed = reason;
    onTrap.delete(this.#terminate);
    this.#stopResuming();
    this.#leaving?.close();
    this.#routes.close();
    this.#outcomes.close();
    for (const unit of this.#open) {
      const error = closedError(this.#core);
      unit.stop(error, error);
    }
    for (const activation of this.#owner.activations) activation.close();
  }

  #readers(queue: string): number {
    return [...this.#owner.activations].reduce((sum, activation) => sum + (activation.queue === queue ? activation.readers : 0), 0);
  }

  #announce(): void {
    if (this.#announced) return;
    this.#announced = true;
    release(this.#core.raw, () => openRaw(this.#core));
    fire(this, "close", { reason: this.#core.closed ?? "closed" });
  }

  static #forward(): void {
    forward(PocketBroker, VERB_NAMES, (broker) => broker.#verbs);
    forward(PocketBroker, VIEW_NAMES, (broker) => broker.#read());
  }

  #read(): ViewCalls {
    noteRead(this.name);
    return this.#views;
  }

  get delayed(): DelayedMessages { return new DelayedCalls(this.#read(), this.#verbs); }

  [asyncDispose](): Promise<void> { return this.close(); }
  get [Symbol.toStringTag](): string { return "Broker"; }
}
