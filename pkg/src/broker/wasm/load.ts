import instantiate, { RawBroker, deleteBroker, onPanic, wasmExports } from "../../../wasm/pocket_broker.js";
import { describe } from "../../shared/check.js";
import { nodeModule } from "../util/node.js";
import { tagOf } from "../../shared/tag.js";
import { BrokerError, invalid, isOwn, safely, withName } from "../../shared/errors.js";
import { Download, isCutShort, STALL, type NetworkFailure } from "./download.js";
import { notePanic } from "./trap.js";
import type { Glue } from "./raw.js";
import type { WasmSource } from "../types/broker.js";

const SERVE_IT = "Serve the package's wasm/pocket_broker_bg.wasm and pass its URL to init(url), openBroker(name, { wasm }) or createOfflineFetch(name, { wasm }), "
  + 'or import from "pocket-broker/inline", which needs no separate file.';
const ALLOW_IT = "Add 'wasm-unsafe-eval' to script-src in the Content-Security-Policy of the page or, in a worker, of the worker's script.";
const REPLACE_IT = "The file is damaged or belongs to another version of pocket-broker. "
  + "Serve wasm/pocket_broker_bg.wasm of the installed package, and clear any cached copy.";
const CONNECT_IT = "Allow its origin in connect-src, or import from \"pocket-broker/inline\", which needs no separate file.";
const RETRY_IT = "Try again when the connection is back.";
const NETWORK_PROBLEMS: Record<NetworkFailure, string> = {
  offline: "the device is offline",
  unreachable: "the server can't be reached",
  interrupted: "the connection was lost during the download",
  stalled: `the download has stalled: nothing arrived for ${STALL / 1_000} s`,
};

/** Not a revalidation, because npm gives the files of every version the same date. */
const RELOAD: RequestInit = { cache: "reload" };

const glue: Glue = { default: instantiate, RawBroker, deleteBroker, onPanic };
let loading: Promise<Glue> | undefined;
/** Set by the entry point before it calls anything that loads. */
let locate: () => WasmSource;

/** Sets where the wasm comes from when the caller does not say. */
export function wasmIsAt(source: () => WasmSource): void {
  locate = source;
}

/**
 * Loads the wasm ahead of time; otherwise the first `openBroker` does. Once a load has started, further calls share it and ignore their
 * argument. After a failure, the next call tries again. If a URL gives a wrong file, it is fetched once more past the browser's cache.
 * You must clear a CDN's or a service worker's cache yourself. A download that gets no byte for 30 s fails.
 *
 * Errors: LoadFailed, InvalidArgument.
 *
 * @param wasm - A URL, a Response or a promise of one, the bytes, or a compiled module. Default: the package's own copy.
 */
export async function init(wasm?: WasmSource): Promise<void> {
  await load(wasm ?? undefined);
}

/** The wasm side, loaded once however many ask; a failure is forgotten, so that the next call tries again. */
export function load(source: WasmSource | undefined): Promise<Glue> {
  if (source !== undefined && !safely(() => isSource(source))) {
    return Promise.reject(invalid("wasm", `must be a URL, a Response or a promise of one, the bytes, or a WebAssembly.Module, not ${describe(source)}`));
  }
  return loading ??= start(source).catch((error: unknown) => {
    loading = undefined;
    throw error;
  });
}

function isSource(source: unknown): source is WasmSource {
  if (typeof source === "string") return source !== "";
  if (typeof source !== "object" || source === null) return false;
  return ArrayBuffer.isView(source) || ["URL", "Response", "Promise", "ArrayBuffer", "SharedArrayBuffer", "WebAssembly.Module"].includes(tagOf(source)) || typeof (source as { then?: unknown }).then === "function";
}

/** `request` is for a download from a URL. */
async function start(source: WasmSource | undefined, request: RequestInit = {}): Promise<Glue> {
  let from = source === undefined ? "the package" : "what was given as `wasm`";
  let mayBeCached = false;
  const download = new Download();
  try {
    let given: unknown = source ?? locate();
    if (typeof given === "string" || tagOf(given as object) === "URL") {
      from = String(given);
      given = readInNode(from);
      if (given === undefined) {
        const response = await download.fetch(from, request);
        mayBeCached = request !== RELOAD;
        given = await fromResponse(response, from, download, () => download.fetch(from, RELOAD));
      }
    } else if (typeof (given as PromiseLike<unknown>).then === "function") {
      given = await download.response(given as PromiseLike<unknown>);
    } else if (source === undefined && tagOf(given) === "Response") {
      // The embedded copy needs no network, so it gets no time limit, which a test's fake timers could reach.
      given = await (given as Response).arrayBuffer();
    }
    const module = await compile(given, from, download);
    // The glue keeps the first module that instantiates, even a foreign one, and no later attempt could replace it.
    const exported = WebAssembly.Module.exports(module).map(({ name }) => name);
    if (!(wasmExports as string[]).every((name) => exported.includes(name))) {
      throw new WebAssembly.LinkError("the module lacks the package's exports");
    }
    await glue.default({ module_or_path: module });
    glue.onPanic(notePanic);
    return glue;
  } catch (cause) {
    download.abort();
    if (download.failure !== undefined) throw downloadFailed(from, download.failure, cause, download);
    // The browser may have cached another version's file, or the answer of a server that had none yet.
    const isWrongFile = isOwn(cause) ? cause.details["reason"] === undefined : adviceFor(cause) === REPLACE_IT;
    if (mayBeCached && isWrongFile) return start(source, RELOAD);
    throw isOwn(cause) ? cause : failed(from, withName(cause).replace(/\.$/, ""), cause);
  }
}

/** The bytes of a `file:` URL in Node, whose `fetch` refuses those. */
function readInNode(url: string): Uint8Array | undefined {
  const path = url.startsWith("file:") ? nodeModule("url")?.fileURLToPath(url) : undefined;
  return path === undefined ? undefined : nodeModule("fs")?.readFileSync(path);
}

async function compile(given: unknown, from: string, download: Download): Promise<WebAssembly.Module> {
  const tag = tagOf(Object(given));
  if (tag === "WebAssembly.Module") return given as WebAssembly.Module;
  if (tag === "Response") return fromResponse(given as Response, from, download);
  checkBytes(given as BufferSource, from);
  return WebAssembly.compile(given as BufferSource);
}

/** Not by `compileStreaming`: in Firefox, a download that is cut makes that hang, also after a reload. */
async function fromResponse(response: Response, asked: string, download: Download, refetch?: () => Promise<Response>): Promise<WebAssembly.Module> {
  const from = response.url === "" ? asked : response.url;
  const type = response.headers.get("content-type") ?? "";
  const mime = type.split(";", 1)[0]?.trim().toLowerCase() ?? "";
  const page = mime === "text/html" ? `an HTML page (${mime})` : undefined;
  if (response.status >= 500 || [408, 425, 429].includes(response.status)) {
    throw failed(from, `got ${response.status} ${response.statusText}`.trim(), undefined, "The server is unavailable. Try again later.", { reason: "unavailable" });
  }
  if (!response.ok) throw failed(from, `got ${response.status} ${response.statusText}${page === undefined ? "" : ` and ${page}`}`.trim());
  if (page !== undefined) throw failed(from, `got ${page} instead of application/wasm: the server answers with a page where the .wasm file should be`);
  if (response.bodyUsed) throw failed(from, "the Response has been read already", undefined, "Pass a URL, or a new Response for each call.");
  const bytes = await download.bytes(response);
  if (isCutShort(response, bytes)) {
    // A browser that has not noticed the cut may have cached half the file, now or on an earlier visit.
    if (refetch !== undefined) return fromResponse(await refetch(), asked, download);
    const advice = `${RETRY_IT} If it fails every time, the file on the server is incomplete.`;
    throw failed(from, NETWORK_PROBLEMS.interrupted, undefined, advice, { reason: "interrupted", madeProgress: download.madeProgress });
  }
  return compile(bytes, mime === "" || type === "application/wasm" ? from : `${from} (${mime})`, download);
}

/** WebAssembly begins with "\0asm". */
function checkBytes(source: BufferSource, from: string): void {
  const bytes = ArrayBuffer.isView(source) ? new Uint8Array(source.buffer, source.byteOffset, source.byteLength) : new Uint8Array(source);
  if (bytes[0] === 0 && bytes[1] === 0x61 && bytes[2] === 0x73 && bytes[3] === 0x6d) return;
  const text = new TextDecoder().decode(bytes.subarray(0, 200)).trimStart();
  const what = text.startsWith("<") ? "an HTML page" : bytes.length === 0 ? "nothing" : `bytes that are not WebAssembly (${JSON.stringify(text.slice(0, 20))})`;
  throw failed(from, `got ${what}`);
}

function downloadFailed(from: string, failure: NetworkFailure | "blocked", cause: unknown, { madeProgress }: Download): BrokerError {
  if (failure === "blocked") return failed(from, "the Content Security Policy forbids the request", cause, CONNECT_IT);
  const mayBeCors = failure === "unreachable" && safely(() => new URL(from, location.href).origin !== location.origin);
  const problem = NETWORK_PROBLEMS[failure] + (mayBeCors ? ", or does not allow this origin (CORS)" : "");
  return failed(from, problem, failure === "stalled" ? undefined : cause, RETRY_IT, { reason: failure, madeProgress });
}

/** The details of a failure that may pass by itself. */
interface Temporary { reason: NetworkFailure | "unavailable"; madeProgress?: boolean }

function failed(from: string, problem: string, cause?: unknown, advice = adviceFor(cause), temporary?: Temporary): BrokerError {
  const message = `The WebAssembly of pocket-broker could not be loaded from ${from}: ${problem}. ${advice}`;
  return new BrokerError("LoadFailed", message, { retryable: true, cause, details: { from, advice, ...temporary } });
}

function adviceFor(cause: unknown): string {
  if (typeof WebAssembly === "undefined") return "WebAssembly is turned off in this browser. Enable it for this site.";
  // Browsers report a policy violation as a CompileError too, so only the text tells it from a bad file.
  if (/Content.Security.Policy|\bCSP\b/i.test(withName(cause))) return ALLOW_IT;
  return safely(() => cause instanceof WebAssembly.CompileError || cause instanceof WebAssembly.LinkError) ? REPLACE_IT : SERVE_IT;
}
