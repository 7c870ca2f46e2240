// The projects of the packaging tests.
import { readdir } from "node:fs/promises";
import { join } from "node:path";
import { ROOT } from "../../js/support/paths.mjs";
import { workspace } from "./workspace.mjs";

const HERE = join(ROOT, "tests/packaging");
const MODULES = join(HERE, "node_modules");

export { packed } from "./workspace.mjs";
export const { run, copy, project, start } = workspace(HERE);

/** Both versions call their executable "vite". */
export const VITE = { 7: join(MODULES, "vite7/bin/vite.js"), 8: join(MODULES, "vite/bin/vite.js") };

/** The paths of all files below a folder, relative to it. */
export async function filesIn(folder) {
  const entries = await readdir(folder, { recursive: true, withFileTypes: true });
  return entries.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name).slice(folder.length + 1)).sort();
}

/** The command that writes the glue of a wasm file into a folder, as `wasm-bindgen --target web` does. */
export const BINDGEN = `cargo run --quiet --locked --manifest-path "${ROOT}/pkg/bindgen/Cargo.toml" --`;
