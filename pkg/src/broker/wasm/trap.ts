// A trap (out of memory, or a bug) stops Rust without running a destructor. Left alone, IndexedDB would commit the writes made so far, Web Locks
// would stay held and promises would never settle. So build.mjs routes wasm-bindgen's exports, promises and transactions through this file.
import { BrokerError } from "../../shared/errors.js";
import { outsideAngular } from "../../shared/zones.js";

/** Set by the first trap. The instance is not entered again, because its state is unknown. */
export let terminated: BrokerError | undefined;

/** What a trap has to end: open transactions, pending promises (a Web Lock is held by one) and open brokers. */
export const onTrap = new Set<(error: BrokerError) => void>();

/** The location and message of the panic that caused the trap, if one did. */
let panic: string | undefined;

export function notePanic(text: string): void {
  panic = `Rust ${text.replace("\n", " ")}`;
}

/** Wraps the instance's exports, except for the allocator, which is hot and touches no broker. */
export function guardExports(exports: WebAssembly.Exports): object {
  return Object.fromEntries(Object.entries(exports).map(([name, value]) =>
    [name, typeof value !== "function" || /alloc$|^__wbindgen_free/.test(name) ? value : guard(value)]));
}

function guard(call: Function): Function {
  return (...args: unknown[]) => {
    try {
      if (terminated === undefined) return outsideAngular(() => call(...args));
    } catch (cause) {
      if (!(cause instanceof WebAssembly.RuntimeError)) throw cause;
      terminated ??= new BrokerError("Terminated", `The WebAssembly instance has stopped (${panic ?? cause}). What was committed is safe. Reload the page or restart the worker.`,
        { cause, details: { outcome: "unknown" } });
      for (const end of onTrap) end(terminated);
    }
    for (const argument of args) if (argument instanceof Event) release(argument.target);
    return trackedPromise(() => {});
  };
}

/** Stands in for the instance's event handlers: no upgrade may commit half done, and no connection may block another tab. */
function release(target: unknown): void {
  if (target instanceof IDBDatabase) target.close();
  if (target instanceof IDBOpenDBRequest) {
    abort(target.transaction);
    target.result?.close();
  }
}

function abort(transaction: IDBTransaction | null): void {
  try {
    transaction?.abort();
  } catch {
    // It is already committing, so all of its writes were made.
  }
}

/** `new Promise`, rejected by a trap. */
export function trackedPromise(executor: (...settlers: Array<(value: unknown) => void>) => void): Promise<unknown> {
  let settlers!: [resolve: (value: unknown) => void, reject: (reason: unknown) => void];
  const promise = new Promise((...given) => { settlers = given; });
  const end = (error: BrokerError): void => {
    // The trap may have come before the promise reached a caller.
    promise.catch(() => {});
    settlers[1](error);
  };
  if (terminated !== undefined) end(terminated);
  else {
    onTrap.add(end);
    executor(...settlers.map((settle) => (value: unknown) => {
      onTrap.delete(end);
      settle(value);
    }));
  }
  return promise;
}

/** `database.transaction`, aborted by a trap. */
export function trackedTransaction(database: IDBDatabase, ...args: Parameters<IDBDatabase["transaction"]>): IDBTransaction {
  if (terminated !== undefined) throw terminated;
  const transaction = database.transaction(...args);
  const end = (): void => abort(transaction);
  onTrap.add(end);
  for (const type of ["complete", "abort"]) transaction.addEventListener(type, () => onTrap.delete(end));
  return transaction;
}
