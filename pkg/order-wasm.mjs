// Orders the functions of a wasm file so that similar ones are near each other: gzip finds repeats only within 32 KiB.
// It only names each function after its place. `wasm-opt --reorder-functions-by-name` then moves them.
//   node pkg/order-wasm.mjs FILE     changes FILE, which must have no names yet
import { appendFileSync, readFileSync } from "node:fs";

/** Functions are compared by their pieces of this many bytes. */
const PIECE = 6;
/** The bytes of code that count as near. */
const WINDOW = 22_000;
/** A piece that more functions have says little, and costs time. */
const COMMON = 300;
/** Below 1, a long function with many matches goes before a short one with few. Found by trial. */
const LENGTH_EXPONENT = 0.91;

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

/** Each function with the pieces that it shares with others. */
function compare(bodies) {
  const pieces = new Map();
  const functions = bodies.map((body, index) => {
    const own = new Set(
      Array.from({ length: Math.max(0, body.length - PIECE + 1) }, (_, at) => body.slice(at, at + PIECE)),
    );
    const entry = { index, size: body.length, weight: (own.size + 1) ** -LENGTH_EXPONENT, score: 0, pieces: [] };
    for (const text of own) {
      if (!pieces.has(text)) pieces.set(text, { owners: [], inWindow: 0 });
      pieces.get(text).owners.push(entry);
    }
    return entry;
  });
  for (const piece of pieces.values()) {
    if (piece.owners.length > 1 && piece.owners.length <= COMMON)
      for (const owner of piece.owners) owner.pieces.push(piece);
  }
  return functions;
}

/** Moves a function into the window (1) or out of it (-1). A score sums a function's pieces in the window; rare ones count more. */
function slide({ pieces }, step) {
  for (const piece of pieces) {
    const wasIn = piece.inWindow > 0;
    piece.inWindow += step;
    if (wasIn !== piece.inWindow > 0)
      for (const owner of piece.owners) owner.score += (step * owner.weight) / Math.sqrt(piece.owners.length);
  }
}

/** The next function is always the one that repeats most of the window. */
function order(functions) {
  const [left, placed] = [new Set(functions), []];
  for (let oldest = 0, size = 0; left.size > 0; ) {
    let best;
    for (const entry of left) if (best === undefined || entry.score > best.score) best = entry;
    left.delete(best);
    placed.push(best);
    slide(best, 1);
    for (size += best.size; size - placed[oldest].size > WINDOW; oldest += 1) {
      size -= placed[oldest].size;
      slide(placed[oldest], -1);
    }
  }
  return placed;
}

const leb128 = (number) => (number < 128 ? [number] : [128 + (number % 128), ...leb128(number >> 7)]);
const withSize = (bytes) => [...leb128(bytes.length), ...bytes];

const [file] = process.argv.slice(2);
const wasm = readFileSync(file);
const imported = WebAssembly.Module.imports(new WebAssembly.Module(wasm)).filter(
  ({ kind }) => kind === "function",
).length;
const names = [];
for (const [place, { index }] of order(compare(bodiesOf(wasm))).entries()) {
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
