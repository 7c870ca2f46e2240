// What crosses the boundary for sagas. src/wasm/saga.rs has the other side.
import type * as Rust from "./generated.js";

/** The caller's plan, and what it does to a run. Only a signal has a `step`. */
export type RawRunAction = Rust.Plan & { action: "start" | "signal" | "cancel" | "retry" | "abandon"; step?: string };

export interface RawSagas {
  defineSaga(name: string, plan: Rust.Plan): Promise<void>;
}
