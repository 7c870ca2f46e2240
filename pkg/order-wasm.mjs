// Orders the functions of a wasm file so that similar ones are near each other: gzip finds repeats only within 32 KiB.
// It only names each function after its place. `wasm-opt --reorder-functions-by-name` then moves them.
//   node pkg/order-wasm.mjs FILE     changes FILE, which must have no names yet
import { appendFileSync, readFileSync } from "node:fs";
import { similarityOrder } from "./similarity.mjs";

/** Found by trial. */
const TUNING = { window: 22_000, lengthExponent: 0.91 };
const PIECE = 6;

const CODE_SECTION = 10;

/** The code of each function, as a string of bytes. */
function bodiesOf(wasm) {
  let at = 8;
  const number = () => {
    const byte = wasm[at++];
    return byte < 128 ? byte : byte - 128 + 128 * number();
  };
  const sized = () => {
    const size = number();
    at += size;
    return wasm.subarray(at - size, at);
  };
  while (wasm[at++] !== CODE_SECTION) sized();
  number();
  return Array.from({ length: number() }, () => sized().toString("latin1"));
}

const leb128 = (number) => (number < 128 ? [number] : [128 + (number % 128), ...leb128(number >> 7)]);
const withSize = (bytes) => [...leb128(bytes.length), ...bytes];

const [file] = process.argv.slice(2);
const wasm = readFileSync(file);
const imported = WebAssembly.Module.imports(new WebAssembly.Module(wasm)).filter(
  ({ kind }) => kind === "function",
).length;
const order = similarityOrder(bodiesOf(wasm), PIECE, TUNING);
const names = [];
for (const [place, index] of order.entries()) {
  names[index] = [...leb128(imported + index), ...withSize(Buffer.from(`f${String(place).padStart(6, "0")}`))];
}
// The custom section (0) "name", with the subsection for functions (1).
appendFileSync(
  file,
  Buffer.from([
    0,
    ...withSize([...withSize(Buffer.from("name")), 1, ...withSize([...leb128(names.length), ...names.flat()])]),
  ]),
);
