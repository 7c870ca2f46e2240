// One download of the wasm. It ends however the network fails, and tells such a failure from one that a retry can't fix.
import { unlessAborted } from "../../shared/abort.js";
import { safely } from "../../shared/errors.js";
import { isNetworkError } from "../../shared/network-error.js";
import { isOffline } from "../../shared/retry-later.js";
import { nextTurn } from "../util/turns.js";
import { deleteSavedBytes, saveBytes, savedBytes } from "./saved-download.js";

/** Milliseconds without a byte after which a download is abandoned. */
export const STALL = 30_000;
/** The end of that time has a timer of its own, so that a page that was frozen first reads what has arrived meanwhile. */
const LAST_CHANCE = 1_000;
/** "\0asm", version 1. */
const PREAMBLE = [0, 0x61, 0x73, 0x6d, 1, 0, 0, 0];

export type NetworkFailure = "offline" | "unreachable" | "interrupted" | "stalled";

/** The promise that a download is waiting for. */
let awaited: unknown;

/** A resumed download asks for so many bytes again. If they differ, the file has changed. */
const OVERLAP = 4_096;

/** After a range has arrived, so many tries ask for the next one, because the link may stay down for a while. */
const RANGE_TRIES = 8;

/** The most that a download got before it was cut, and how many tries resume there before one starts again. */
let partial: { url: string; bytes: Uint8Array; rangeTries: number } | undefined;

export class Download {
  /** Why a method has rejected, if that was the network or the Content Security Policy ("blocked"). */
  failure: NetworkFailure | "blocked" | undefined;
  /** Whether it has resumed an earlier download and got further. */
  madeProgress = false;

  readonly #stop = new AbortController();
  /** The URL, if a download from it can be resumed. Another origin might not allow the Range header. */
  #resumable: string | undefined;

  async fetch(url: URL | string, init: RequestInit = {}): Promise<Response> {
    const { signal } = this.#stop;
    // Undefined for an invalid URL, and under jsdom, whose signal Node's `fetch` may refuse.
    const absolute = safely(() => new Request(url, { signal }).url);
    const isHttp = absolute?.startsWith("http") === true;
    this.#resumable = absolute?.startsWith(`${globalThis.location?.origin}/`) ? absolute : undefined;
    if (partial?.url !== absolute) partial = undefined;
    // A range comes uncompressed, so after a single cut it is usually quicker to start again.
    const range = partial?.rangeTries && {
      headers: { Range: `bytes=${partial.bytes.length - OVERLAP}-` },
      cache: "no-store" as const,
    };
    // Tries without progress take turns, because a server may fail every request for a range.
    if (partial !== undefined) partial.rangeTries = range ? partial.rangeTries - 1 : 1;
    const response = await this.response(
      fetch(url, absolute === undefined ? init : { ...init, ...range, signal }),
      () => isHttp,
      absolute,
    );
    if (!response.ok) await this.#keep(response, undefined);
    return response;
  }

  /** Waits for the headers. The application's promise may also reject for reasons of its own. */
  async response<T>(promise: PromiseLike<T>, isNetwork = isNetworkError, url?: string): Promise<T> {
    // `fetch` rejects alike for a policy and for a lost network. Only this event tells them apart.
    let isBlocked = false;
    const onViolation = ({ disposition, effectiveDirective, blockedURI }: SecurityPolicyViolationEvent): void => {
      isBlocked ||=
        disposition === "enforce" &&
        effectiveDirective === "connect-src" &&
        (url?.startsWith(blockedURI) ?? blockedURI.includes(".wasm"));
    };
    globalThis.addEventListener?.("securitypolicyviolation", onViolation);
    awaited = promise;
    try {
      // A late response is cancelled, unless a later call is waiting for the same promise.
      return await this.#unlessStalled(
        promise,
        (late) => awaited === promise || safely(() => cancel((late as Response).body)),
      );
    } catch (cause) {
      if (this.failure === undefined && isNetwork(cause)) {
        // The event may follow the rejection.
        await nextTurn();
        this.failure = isBlocked ? "blocked" : isOffline() ? "offline" : "unreachable";
      }
      throw cause;
    } finally {
      awaited = undefined;
      globalThis.removeEventListener?.("securitypolicyviolation", onViolation);
    }
  }

  async bytes(response: Response): Promise<Uint8Array<ArrayBuffer>> {
    // A polyfill's Response may have no stream.
    const reader = response.body?.getReader?.();
    if (reader === undefined) return new Uint8Array(await response.arrayBuffer());
    const chunks: Uint8Array[] = [];
    try {
      for (;;) {
        const { done, value } = await this.#unlessStalled(reader.read());
        if (done) break;
        chunks.push(value);
      }
    } catch (cause) {
      this.failure ??= isOffline() ? "offline" : "interrupted";
      // The signal does not reach a Response that the application has fetched.
      cancel(reader);
      await this.#keep(response, withPartial(response, joined(chunks)));
      throw cause;
    }
    const bytes = withPartial(response, joined(chunks));
    await this.#keep(response, isCutShort(response, bytes) ? bytes : undefined);
    return bytes;
  }

  /** On a link that drops more often than a download takes, starting again each time would never finish. */
  async #keep({ status }: Response, bytes: Uint8Array<ArrayBuffer> | undefined): Promise<void> {
    const url = this.#resumable;
    if (url === undefined || bytes === undefined || bytes.length <= OVERLAP) {
      partial = undefined;
      if (url !== undefined) deleteSavedBytes();
      return;
    }
    // It is read only after a cut, because a whole download is compressed, and the browser caches it.
    const saved = await savedBytes(url);
    if (saved && saved.length > (partial?.bytes.length ?? 0)) partial = { url, bytes: saved, rangeTries: 1 };
    if (bytes.length <= (partial?.bytes.length ?? 0)) return;
    this.madeProgress ||= status === 206;
    if (this.madeProgress) partial = { url, bytes, rangeTries: RANGE_TRIES };
    else partial = { url, bytes, rangeTries: partial === undefined ? 0 : 1 };
    await saveBytes(url, bytes);
  }

  /** Closes the connection, behind which a browser's cache would queue the next request. */
  abort(): void {
    this.#stop.abort();
  }

  #unlessStalled<T>(promise: PromiseLike<T>, undo?: (late: T) => void): Promise<T> {
    const giveUp = (): void => {
      this.failure = "stalled";
      this.abort();
    };
    let timer = setTimeout(() => {
      timer = setTimeout(giveUp, LAST_CHANCE);
    }, STALL - LAST_CHANCE);
    return unlessAborted(Promise.resolve(promise), this.#stop.signal, undo).finally(() => clearTimeout(timer));
  }
}

/**
 * Whether a download has ended inside a section of the module. Firefox reports no error when a compressed response is cut, WebKit none
 * for a chunked one, and no browser for one without a length.
 */
export function isCutShort({ url, headers }: Response, bytes: Uint8Array): boolean {
  const isWholeFile = url === "" || headers.get("content-length") === String(bytes.length);
  if (isWholeFile || bytes.subarray(0, PREAMBLE.length).some((byte, index) => byte !== PREAMBLE[index])) return false;
  let offset = PREAMBLE.length;
  // A section is an id, a size in LEB128, and that many bytes.
  while (offset < bytes.length) {
    offset += 1;
    let size = 0;
    for (let byte = 0x80, weight = 1; byte >= 0x80; weight *= 0x80) {
      byte = bytes[offset++] ?? 0;
      size += (byte & 0x7f) * weight;
    }
    offset += size;
  }
  return offset > bytes.length;
}

/** The file so far. If a range does not continue the earlier bytes, it is empty, and so counts as cut. */
function withPartial({ status }: Response, bytes: Uint8Array<ArrayBuffer>): Uint8Array<ArrayBuffer> {
  if (status !== 206 || partial === undefined) return bytes;
  const end = partial.bytes.subarray(-OVERLAP);
  const isSameFile = bytes.subarray(0, OVERLAP).every((byte, index) => byte === end[index]);
  return joined(isSameFile ? [partial.bytes, bytes.subarray(OVERLAP)] : []);
}

function cancel(stream: { cancel(): Promise<void> } | null): void {
  // It rejects if the stream has failed already.
  stream?.cancel().catch(() => {});
}

function joined(chunks: Uint8Array[]): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(chunks.reduce((sum, { length }) => sum + length, 0));
  let offset = 0;
  for (const chunk of chunks) {
    bytes.set(chunk, offset);
    offset += chunk.length;
  }
  return bytes;
}
