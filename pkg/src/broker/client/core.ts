import type { Codec } from "../body/codec.js";
import type { Limits } from "../body/limits.js";
import { BrokerError, fromRaw } from "../../shared/errors.js";
import type { AttemptResult } from "../hooks/attempts.js";
import type { Hints } from "./hints.js";
import type { Line } from "./line.js";
import type { Users } from "./users.js";
import type { CloseReason, OwnValidation, RawBroker, RawOpenOptions } from "../wasm/raw.js";
import { terminated } from "../wasm/trap.js";

/** What a Broker, its transactions and its conversations share. */
export interface Core {
  readonly name: string;
  readonly raw: RawBroker;
  readonly limits: Limits;
  readonly codec: Codec | undefined;
  /** The `sleep` of the application's `clock`, if it has one. */
  readonly sleep: RawOpenOptions["sleep"];
  /** Keeps the calls outside of transactions in order. */
  readonly line: Line;
  /** The same for `deliver`. */
  readonly incoming: Line;
  /** The validations that this context was given while the database is open in it, by message type, and of queues (`bodyKey`). */
  readonly validators: Map<string, OwnValidation>;
  readonly hints: Hints;
  readonly users: Users;
  /** By message id, the results of requests that could not be stored. The next attempt stores them instead of sending again. */
  readonly unstored: Map<string, AttemptResult>;
  /** Whether the store takes Blobs; undefined until a body has one. */
  storesBlobs: boolean | undefined;
  /** Bodies keep their Blobs, although these may only refer to files. */
  readonly keepsFiles?: true;
  /** Readers that its activations have started. */
  activations: number;
  /** Calls of `request` that have not begun to wait for their answer yet. */
  readonly asking: Set<object>;
  /** Why it is closed; undefined while it is open. */
  closed: CloseReason | undefined;
  /** How many readers of a queue its activations run now. */
  readonly readers: (queue: string) => number;
}

const WHY: Readonly<Record<CloseReason, string>> = {
  "closed": "close() was called. Open it again with openBroker",
  "deleted": "its database was deleted. openBroker makes a new, empty one",
  "upgraded-elsewhere": "another tab opened it with a newer version of pocket-broker. Reload the page",
  "storage-lost": "the browser took its storage away. Open it again with openBroker",
};

export function closedError(core: Core): BrokerError {
  if (terminated !== undefined) return terminated;
  const reason = core.closed ?? "closed";
  return new BrokerError("Closed", `The broker ${JSON.stringify(core.name)} is closed: ${WHY[reason]}.`, { details: { reason } });
}

/** What a call of the broker rejects with: closed meanwhile, it says so as to later calls; an abort rejects with its reason, untouched. */
export function reasonOf(core: Core, error: unknown, signal?: AbortSignal): unknown {
  if (signal !== undefined && (error as { code?: unknown } | null)?.code === "Aborted") return signal.reason;
  const failure = fromRaw(error);
  return failure.code === "Closed" ? closedError(core) : failure;
}

/** The rejection handler of a call without a signal. */
export function rethrowOf(core: Core): (error: unknown) => never {
  return (error) => { throw reasonOf(core, error); };
}

/** The raw class, while the broker is open. */
export function openRaw(core: Core): RawBroker {
  if (core.closed !== undefined) throw closedError(core);
  return core.raw;
}
