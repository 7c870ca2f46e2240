// dist/inline.js: the API with the wasm embedded.
import withWasm, { deleteBroker as remove, init as load, openBroker as open } from "./shared.js";

export * from "./shared.js";

/** Filled in by build.mjs. Gzipped first, because the base64 of raw wasm compresses poorly in transit. */
declare const WASM_GZIP_BASE64: string;

// Not a data: URL, which a Content-Security-Policy would have to allow in connect-src.
function wasm(): Response {
  const text = atob(WASM_GZIP_BASE64);
  const bytes = new Uint8Array(text.length);
  for (let index = 0; index < text.length; index += 1) bytes[index] = text.charCodeAt(index);
  return new Response(new Response(bytes).body?.pipeThrough(new DecompressionStream("gzip")));
}

export const init = /* @__PURE__ */ withWasm(load, wasm);
export const openBroker = /* @__PURE__ */ withWasm(open, wasm);
export const deleteBroker = /* @__PURE__ */ withWasm(remove, wasm);
