// dist/shared.js: the whole API and its state, with no reference to the wasm. Every ES module entry imports it, so an application has one
// wasm instance and one BrokerError whichever entries it mixes.
import { wasmIsAt } from "../wasm/load.js";
import type { WasmSource } from "../types/broker.js";

export * from "../index.js";

/**
 * `call`, with a default source for the wasm. Setting the source per call keeps the entries free of side effects. This is the default
 * export so that their `export *` leaves it out.
 */
export default function withWasm<A extends unknown[], R>(call: (...args: A) => R, source: () => WasmSource): (...args: A) => R {
  return (...args) => {
    wasmIsAt(source);
    return call(...args);
  };
}
