/** A worker that relays as many records as it is told, and answers with the bytes of its WebAssembly memory. */
import { deleteBroker, openBroker } from "../pkg/dist/index.js";
import { check } from "./measure.mjs";
import { Staging } from "./staging.mjs";
import { wasmBytes } from "./wasm-memory.mjs";

globalThis.onmessage = async ({ data: records }) => {
  const staging = await Staging.filled(records, (n) => `${n}`.padEnd(200));
  const broker = await openBroker(`bench-${crypto.randomUUID()}`, { definitions: { queues: { rows: {} } } });
  await broker.relay(staging.source).idle();
  const bytes = wasmBytes();
  check(await broker.count("rows"), records, "the number of messages");
  await Promise.all([deleteBroker(broker.name), staging.delete()]);
  postMessage(bytes);
};
globalThis.onunhandledrejection = ({ reason }) => reportError(reason);
