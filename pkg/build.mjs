// Bundles the package's entries into dist/, one file each. The declarations come from tsc.
import { createHash } from "node:crypto";
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, posix, resolve } from "node:path";
import { gzipSync } from "node:zlib";
import { build } from "esbuild";
import { thirdPartyLicenses } from "./licenses.mjs";
import { SOURCES } from "./sources.mjs";

/** The oldest browsers of docs/browsers.md. tests/js/docs/old-browsers.test.mjs compares the two. */
const TARGET = ["chrome100", "firefox97", "safari15.4"];

/** Turns imports of src/broker/index.ts into imports of a file in dist/, so that there is one wasm instance and one class BrokerError. */
const apiFrom = (file) => ({
  name: "api",
  setup: ({ onResolve }) => onResolve({ filter: /\/index\.js$/ }, ({ resolveDir, path }) =>
    resolve(resolveDir, path) === resolve("src/broker/index.js") ? { path: file, external: true } : undefined),
});

/** An entry that is handed a broker. One that opens its own needs `apiFrom("./index.js")`: shared.js does not know where the wasm is. */
const beside = (...peers) => ({ plugins: [apiFrom("./shared.js")], external: peers });

/** Replaces each `from` in a file's text. The build fails if a new version words that place differently. */
function patched(path, replacements) {
  let text = readFileSync(path, "utf8");
  for (const [from, to] of replacements) {
    if (!text.includes(from)) throw new Error(`${path} no longer contains "${from}". Adapt its patch in build.mjs.`);
    text = text.replaceAll(from, to);
  }
  return text;
}

/** uPlot throws on import if `navigator.language` is not a valid tag, such as WebKitGTK's "C". The default locale always is. */
const defaultLocale = {
  name: "default-locale",
  setup: ({ onLoad }) => onLoad({ filter: /uPlot\.esm\.js$/ }, ({ path }) => ({ contents: patched(path, [["nav.language", "undefined"]]) })),
};

/** devalue's fast path for strings calls `isWellFormed`, which is newer than `TARGET`. Its other path writes the same text. */
const optionalWellFormed = {
  name: "optional-well-formed",
  setup: ({ onLoad }) => onLoad({ filter: /devalue.src.utils\.js$/ }, ({ path }) => ({ contents: patched(path, [["str.isWellFormed()", "str.isWellFormed?.()"]]) })),
};

/** The inspector opens brokers, so it comes in one build for each way of loading the wasm. package.json picks as for the main entry. */
const inspector = (api) => ({ entryPoints: ["src/inspector/inspector.ts"], plugins: [apiFrom(api), defaultLocale], loader: { ".css": "text" } });

/** Routes wasm-bindgen's glue through src/broker/wasm/trap.ts. It has no hooks for this. */
const trapGuard = {
  name: "trap-guard",
  setup: ({ onLoad }) => onLoad({ filter: /pocket_broker\.js$/ }, ({ path }) => {
    const glue = patched(path, [
      ["wasm = instance.exports", "wasm = trap.guardExports(instance.exports)"],
      ["new Promise(", "trap.trackedPromise("],
      ["arg0.transaction(", "trap.trackedTransaction(arg0, "],
      // src/broker/wasm/load.ts passes a compiled module, so the glue's own loader is left out.
      ["await __wbg_load(await module_or_path, imports)", "{ instance: await WebAssembly.instantiate(module_or_path, imports), module: module_or_path }"],
      // zone.js replaces the global Promise, but async functions still return the native one.
      ["arg0 instanceof Promise", 'typeof arg0?.then === "function"'],
    ]);
    // By these names, some of which hold hashes, src/broker/wasm/load.ts recognises the wasm of another build.
    const names = WebAssembly.Module.exports(new WebAssembly.Module(readFileSync("wasm/pocket_broker_bg.wasm"))).map(({ name }) => name);
    return { contents: `import * as trap from "../src/broker/wasm/trap.js";\n${glue}\nexport const wasmExports = ${JSON.stringify(names)};` };
  }),
};

/** A variant of `pocket-broker/fetch`. Minifying would drop the comments that bundlers read. */
const fetchEntry = (source, api) => ({
  entryPoints: [`src/offline/entries/${source}.ts`], external: ["./fetch-core.js", "./fetch-engine.js", "*?url"], plugins: api && [apiFrom(api)], minify: false,
});

const { version, exports } = JSON.parse(readFileSync("package.json", "utf8"));
const wasm = gzipSync(readFileSync("wasm/pocket_broker_bg.wasm"), { level: 9 }).toString("base64");
const wasmHash = { WASM_SHA256: `"${createHash("sha256").update(readFileSync("wasm/pocket_broker_bg.wasm")).digest("base64")}"` };

const ENTRIES = {
  shared: { entryPoints: ["src/broker/entries/shared.ts"] },
  // Minifying would drop the annotations that let bundlers remove an unused wasm.
  index: { entryPoints: ["src/broker/entries/file.ts"], external: ["./shared.js"], minify: false },
  vite: { entryPoints: ["src/broker/entries/vite.ts"], external: ["./shared.js", "*?url"], minify: false },
  inline: { entryPoints: ["src/broker/entries/inline.ts"], external: ["./shared.js"], minify: false, define: { WASM_GZIP_BASE64: `"${wasm}"` } },
  classic: { format: "iife", define: wasmHash, logOverride: { "empty-import-meta": "silent" } },
  "classic-inline": { entryPoints: ["src/classic/classic-inline.ts"], define: wasmHash, plugins: [apiFrom("./inline.js")] },
  fetch: fetchEntry("fetch-lazy"),
  "fetch-vite": fetchEntry("fetch-vite"),
  "fetch-static": fetchEntry("fetch-static", "./index.js"),
  "fetch-inline": fetchEntry("fetch-static", "./inline.js"),
  "fetch-core": { entryPoints: ["src/offline/entries/fetch-core.ts"], inject: [] },
  "fetch-engine": { entryPoints: ["src/offline/entries/fetch-engine.ts"], ...beside() },
  "fetch-spare": { entryPoints: ["src/offline/entries/fetch-engine.ts"] },
  forms: { inject: [] },
  http: beside(),
  inspector: inspector("./index.js"),
  "inspector-inline": inspector("./inline.js"),
  nats: beside("@nats-io/jetstream"),
  // It does not need the timers' fallback.
  outbox: { inject: [] },
  react: beside("react"),
  "service-worker": beside(),
  site: { define: wasmHash, ...beside() },
  "site-inline": { entryPoints: ["src/offline/entries/site-inline.ts"], define: wasmHash, plugins: [apiFrom("./inline.js")] },
  testing: beside(),
  unsent: { inject: [] },
};

const results = await Promise.all(Object.entries(ENTRIES).map(([name, options]) => build({
  entryPoints: [`src/${SOURCES[`./${name}`]}.ts`],
  outfile: `dist/${name}.js`,
  bundle: true,
  inject: ["src/shared/timers.ts"],
  format: "esm",
  target: TARGET,
  // All of `TARGET` has `\p{…}`. esbuild would write `new RegExp` for it, which stays in a bundle even if it is unused.
  supported: { "regexp-unicode-property-escapes": true },
  minify: true,
  legalComments: "none",
  logLevel: "warning",
  metafile: true,
  ...options,
  define: { PACKAGE_VERSION: JSON.stringify(version), ...options.define },
  plugins: [trapGuard, optionalWellFormed, ...options.plugins ?? []],
})));

// No export condition is Vite's alone, but only Vite reads the field `jsnext` of a folder's package.json.
for (const [prefix, main] of [["", "index"], ["fetch-", "fetch"]]) {
  mkdirSync(`dist/${prefix}by-bundler`, { recursive: true });
  writeFileSync(`dist/${prefix}by-bundler/package.json`, JSON.stringify({ main: `../${main}.js`, jsnext: `../${prefix}vite.js` }));
  writeFileSync(`dist/${prefix}production.js`, `export * from "./${prefix}by-bundler";\n`);
}

// tsc writes the declarations in the layout of src/, and `exports` names them in the layout of the bundles.
for (const [name, source] of Object.entries(SOURCES)) {
  const { types } = exports[name];
  mkdirSync(dirname(types), { recursive: true });
  writeFileSync(types, `export * from "./${posix.relative(dirname(types), `dist/${source}.js`)}";\n`.replace("./../", "../"));
}

// These are variants, and the declarations of their entries describe them.
for (const path of ["broker/entries", "offline/entries", "classic/classic-inline.d.ts"]) rmSync(`dist/${path}`, { recursive: true, force: true });
// Internal, and they import the types of libraries that users don't install.
for (const name of readdirSync("dist/inspector")) if (name !== "inspector.d.ts") rmSync(`dist/inspector/${name}`, { recursive: true });
writeFileSync("LICENSE-THIRD-PARTY", thirdPartyLicenses(results.flatMap(({ metafile }) => Object.keys(metafile.inputs))));
