// What crosses the boundary between an activation and its handler. src/activation/mod.rs explains the fields.
import type { Recoverability } from "../types/activation.js";
import type * as Rust from "./generated.js";

export interface RawActivationOptions {
  acrossKeys: boolean | undefined;
  policy: Recoverability | undefined;
  /** Of a saga, which has settings of its own. */
  plan: Rust.Plan | undefined;
  isReplay: boolean;
  isDrain: boolean;
}

export interface RawActivation {
  /** Resolves when it has stopped. */
  run(): Promise<[handled: number, failed: number]>;
  stop(): void;
  /** False: it is stopping. */
  idle(isHereOnly: boolean): Promise<boolean>;
  readers(): number;
  dueIn(): number;
  backoffs(): RawBackoffs;
  free(): void;
}

/** The engine calls these inside wasm, so they call no application code before a later microtask. None throws or rejects. */
export interface RawHandler<Transaction, Batch, Handled extends RawHandled = RawHandled> {
  /** `poison`: why the messages fail without a call. `earlier`: of a retry, the result of the call that it repeats, or null for a half of that. */
  handle(
    tx: Transaction,
    batches: Batch[],
    attempt: number,
    isAnnounced: boolean,
    poison: string | undefined,
    earlier: Handled | null | undefined,
    task: Rust.RawTask | null,
  ): Promise<Handled>;
  /** Without `handled`, the engine has ended the attempt without a call. */
  ended(
    handled: Handled | undefined,
    isStored: boolean,
    isCommitted: boolean,
    refusal: unknown,
  ): Promise<void> | undefined;
  stalled(error: Rust.Thrown, handled?: Handled): void;
  destinations(batches: Batch[]): Promise<string[] | undefined>;
}

export interface RawHandled {
  kind: "done" | "failed" | "interrupted" | "unseen";
  /** With "done", those of `tx.fail`. With "interrupted" or "unseen", an error that is not the messages' fault, if there is one. */
  failures?: (Rust.RawFailure & Rust.RawReport & Rust.Assessment)[];
  evidence?: RawEvidence | undefined;
}

export interface RawEvidence extends Rust.RawReport, Rust.Assessment {
  requests: [messageId: string, destination: string, isUp: boolean | undefined][];
  hasResults: boolean;
  hasProgressed: boolean;
  isBatchPostponed: boolean;
  needsSmallerBatch: boolean;
  hasNewDestinations?: boolean;
  isOffline?: boolean;
}

/** Once it is released, its methods do nothing. An `attempt` is a number from `begin` or `handle`, or 0 for one that is over. */
export interface RawBackoffs {
  begin(): number;
  end(attempt: number): void;
  /** Why the attempt must not send to a destination that is down. */
  claim(destination: string, attempt: number): string | undefined;
  succeed(destination: string, messageId: string): void;
  fail(destination: string, messageId: string, isDeferral: boolean, isOwn: boolean, attempt: number): void;
  pause(queue: string, destination: string, ms: number): void;
  loadPause(queue: string, destination: string, since: number, until: number): void;
  pauseLeft(destination: string): number;
  /** For each destination: in how many milliseconds it is probed, or -1 if it is up. */
  probes(): Float64Array | undefined;
  longWait(): number;
  resume(): void;
  free(): void;
}
