// Takes out of wasm-bindgen's output what nobody reads: the messages of panics, and the hashes in the names of imports and exports.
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
const HASH = /_h?[0-9a-f]{16}(_\d+)?$/;

const [from, to] = process.argv.slice(2);
const wasm = binaryen.readBinary(readFileSync(join(from, WASM)));
const functions = Array.from({ length: wasm.getNumFunctions() }, (_, index) => wasm.getFunctionByIndex(index));
const imports = functions.map(binaryen.getFunctionInfo).filter(({ base }) => HASH.test(base));
const exports = Array.from({ length: wasm.getNumExports() }, (_, index) => binaryen.getExportInfo(wasm.getExportByIndex(index))).filter(({ name }) => HASH.test(name));

// They trap at once, so that wasm-opt can drop the code that prepares their arguments.
for (const each of functions) {
  if (PANICS.test(binaryen.Function.getName(each).replace(/\[\w+\]/, ""))) binaryen.Function.setBody(each, wasm.unreachable());
}

const long = [...imports.map(({ base }) => base), ...exports.map(({ name }) => name)];
const short = new Map();
const taken = new Set();
for (const name of long) {
  let shorter = name.replace(HASH, "_");
  while (taken.has(shorter)) shorter += "_";
  taken.add(shorter);
  short.set(name, shorter);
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

mkdirSync(to, { recursive: true });
writeFileSync(join(to, WASM), wasm.emitBinary());
writeFileSync(join(to, GLUE), readFileSync(join(from, GLUE), "utf8").replace(/\w+/g, (word) => short.get(word) ?? word));
