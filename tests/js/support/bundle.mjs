// Makes npm libraries loadable by a test page.
import { createRequire } from "node:module";
import { join } from "node:path";
import { ROOT } from "./paths.mjs";

const { build } = createRequire(join(ROOT, "pkg/package.json"))("esbuild");

/** Bundles a module whose imports are resolved from tests/js, in development mode. `options` are esbuild's. */
export async function bundle(contents, options = {}) {
  const stdin = { contents, resolveDir: join(ROOT, "tests/js") };
  const { outputFiles } = await build({ stdin, bundle: true, format: "esm", write: false, ...options });
  return outputFiles[0].text;
}
