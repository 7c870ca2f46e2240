// What crosses the boundary for sagas. src/wasm/saga.rs has the other side.
import type * as Rust from "./generated.js";

/** A word, or for a start the plan and the input. */
export type RawRunAction = "cancel" | "retry" | "abandon" | (Rust.Plan & Rust.RawBody);

export interface RawSagas {
  defineSaga(name: string, plan: Rust.Plan): Promise<void>;
}
