// Removes unused text from wasm-bindgen's output: the messages and locations of panics, and the long names of imports and exports.
//   node pkg/trim-wasm.mjs FROM TO     reads the wasm and its glue in the folder FROM, and writes both into the folder TO
import { createHash } from "node:crypto";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import binaryen from "binaryen";

const [WASM, GLUE] = ["pocket_broker_bg.wasm", "pocket_broker.js"];

/** Functions of the standard library that only panic. Without a panic hook, each ends in a trap and shows its message nowhere. */
const PANICS = new RegExp(`^(${[
  "core::panicking::(panic|assert_failed)",
  "core::cell::panic_already",
  "core::(option|result)::(unwrap|expect)_failed",
  "core::slice::index::slice_index_fail",
  "alloc::alloc::handle_alloc_error",
  "alloc::raw_vec::(handle_error|capacity_overflow)",
  "std::thread::local::panic_access_error",
].join("|")})`);
const HASH = /_[0-9a-f]{16}$/;
/** The exports behind methods and closures, which only the glue calls. */
const INTERNAL = /^(rawbroker_|rawtransaction_|wasm_bindgen__)/;

/** Zeroes each panic's `Location` among the constants: the address and the length of a path that ends in ".rs\0", a line and a column. */
function clearLocations(bytes, { offset, data }) {
  const constants = Buffer.from(data);
  const start = bytes.indexOf(constants);
  for (let at = 0; at + 16 <= constants.length; at += 4) {
    const [address, length, line, column] = [0, 4, 8, 12].map((field) => constants.readUInt32LE(at + field));
    const path = address - offset;
    if (path < 0 || length > 300 || line === 0 || line > 100_000 || column === 0 || column > 1_000) continue;
    if (!/^[\w./+-]+\.rs\0$/.test(constants.toString("latin1", path, path + length + 1))) continue;
    bytes.fill(0, start + at, start + at + 16).fill(0, start + path, start + path + length);
  }
}

const [from, to] = process.argv.slice(2);
const wasm = binaryen.readBinary(readFileSync(join(from, WASM)));
const functions = Array.from({ length: wasm.getNumFunctions() }, (_, index) => wasm.getFunctionByIndex(index));
const imports = functions.map(binaryen.getFunctionInfo).filter(({ base }) => HASH.test(base));
const exports = Array.from({ length: wasm.getNumExports() }, (_, index) => binaryen.getExportInfo(wasm.getExportByIndex(index))).filter(({ name }) => INTERNAL.test(name));

// They trap at once, so that wasm-opt can drop the code that prepares their arguments.
for (const each of functions) {
  if (PANICS.test(binaryen.Function.getName(each).replace(/\[\w+\]/, ""))) binaryen.Function.setBody(each, wasm.unreachable());
}

const long = [...imports.map(({ base }) => base), ...exports.map(({ name }) => name)];
const short = new Map(exports.map(({ name }, index) => [name, `_${index}`]));
// An import keeps the name of its function: tests find it by that.
const taken = new Set();
for (const { base } of imports) {
  let name = base.replace(HASH, "_");
  while (taken.has(name)) name += "_";
  taken.add(name);
  short.set(base, name);
}
// One hash stands for all, so that the wasm of another version still fails to link.
short.set(long[0], short.get(long[0]) + createHash("sha256").update(long.join()).digest("hex").slice(0, 16));

for (const { name, module, base, params, results } of imports) {
  wasm.removeFunction(name);
  wasm.addFunctionImport(name, module, short.get(base), params, results);
}
for (const { name, value } of exports) {
  wasm.removeExport(name);
  wasm.addFunctionExport(value, short.get(name));
}

const bytes = Buffer.from(wasm.emitBinary());
clearLocations(bytes, wasm.getDataSegmentInfo(wasm.getDataSegmentByIndex(0)));

mkdirSync(to, { recursive: true });
writeFileSync(join(to, WASM), bytes);
writeFileSync(join(to, GLUE), readFileSync(join(from, GLUE), "utf8").replace(/\w+/g, (word) => short.get(word) ?? word));
