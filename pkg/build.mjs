// Bundles the package's entries into dist/, one file each. The declarations come from tsc.
import { build } from "esbuild";

/** Entries beside the main one import it by its address, so that there is one wasm instance and one class BrokerError. */
const beside = (...peers) => ({ external: ["./index.js", ...peers] });

const ENTRIES = {
  index: {},
  classic: { format: "iife", globalName: "PocketBroker", logOverride: { "empty-import-meta": "silent" } },
  http: beside(),
  nats: beside("@nats-io/jetstream"),
  "service-worker": beside(),
  testing: beside(),
};

await Promise.all(Object.entries(ENTRIES).map(([name, options]) => build({
  entryPoints: [`src/${name}.ts`],
  outfile: `dist/${name}.js`,
  bundle: true,
  format: "esm",
  target: "es2022",
  minify: true,
  legalComments: "none",
  logLevel: "warning",
  ...options,
})));
