// Frees objects of the wasm side as soon as they are finished with. The garbage collector would be late for transactions, and would
// never free a broker: its Rust half holds callbacks that lead back to it, and the collector can't see a cycle through wasm memory.
import type { RawActivation, RawBackoffs } from "./raw-activation.js";
import type { RawBroker, RawTransaction } from "./raw.js";

/** The prototype of a freed object. A call that was waiting for its body, say, may still arrive, and must not reach freed memory. */
const FREED: object = /* @__PURE__ */ new Proxy({
  then: undefined,
  async close() {},
  // A delayed store may ask on behalf of another broker. Storing bytes works everywhere.
  canStoreBlobs: async () => false,
}, { get: (harmless, key, freed) => (key in harmless ? Reflect.get(harmless, key) : freed.refuse) });

/** From now on the methods of `raw` call `refuse` instead, which by default does nothing. */
export function release(raw: RawActivation | RawBackoffs | RawBroker | RawTransaction, refuse: () => unknown = () => {}): void {
  try {
    raw.free();
    Object.setPrototypeOf(Object.assign(raw, { refuse }), FREED);
  } catch {
    // It was freed before, or the instance has stopped.
  }
}
