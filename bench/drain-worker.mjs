/** A worker that drains the brokers that it is told, in order. For each it answers with the time per message and its WebAssembly memory. */
import { openBroker } from "../pkg/dist/index.js";
import { wasmBytes } from "./wasm-memory.mjs";

globalThis.onmessage = async ({ data: names }) => {
  const results = [];
  for (const name of names) {
    const broker = await openBroker(name);
    const begun = performance.now();
    const { handled } = await broker.drain("rows", () => {}, { maxReaders: 8 });
    results.push({ handled, ms: (performance.now() - begun) / handled, mib: wasmBytes() / 2 ** 20 });
    await broker.close();
  }
  postMessage(results);
};
globalThis.onunhandledrejection = ({ reason }) => reportError(reason);
