// XMLHttpRequest behind the interface of `fetch`, because only it reports upload progress. Its Response goes through the same answer table.
// A browser may be sending without reporting progress: from the system's buffers, through a service worker, or after a 307. So call.ts lets
// an attempt go without progress for longer than `timeout`, by at most 1 s for each 10 kB of the body, plus twice the time that the upload took.
import type { Progress } from "../../broker/index.js";
import { LONGEST_TIMER } from "../../shared/check.js";
import { safely } from "../../shared/errors.js";
import { withFields } from "./answer.js";
import { hasCapacitorHttp } from "./capacitor.js";
import { mayBeIntercepted } from "./own-attempts.js";

export interface Observer {
  onProgress(progress: Progress): void;
  /** Bytes were sent or received. */
  onMove(): void;
  /** The caller gives up after so many milliseconds without `onMove`. */
  readonly limit: number;
}

type Head = Pick<Response, "status" | "statusText" | "url" | "headers">;

/** In milliseconds. A response whose body takes longer is judged by its headers. */
const WAIT_FOR_END = 2_000;

/** Whether there is a body to report on, and XMLHttpRequest can send the request as `fetch` would. `init` has no setting that is the default. */
export function fitsXhr({ body, credentials, redirect, cache, referrer, referrerPolicy, mode }: RequestInit): boolean {
  return (
    typeof XMLHttpRequest === "function" &&
    !hasCapacitorHttp() &&
    body !== undefined &&
    credentials !== "omit" &&
    (redirect ?? cache ?? referrer ?? referrerPolicy ?? mode) === undefined
  );
}

/** The body of the Response may still be arriving. */
export function sendByXhr(
  url: string,
  { method = "GET", headers = {}, body, credentials, signal }: RequestInit,
  { onProgress, onMove, limit }: Observer,
): Promise<Response> {
  return new Promise((resolve, reject): void => {
    // A Request drops the headers that a page may not set. XMLHttpRequest would log an error for each.
    const request = new Request(url, { method, headers });
    const xhr = new XMLHttpRequest();
    xhr.open(method, url);
    xhr.withCredentials = credentials === "include";
    for (const [name, value] of request.headers) xhr.setRequestHeader(name, value);
    // Only text can be read while it arrives. In this encoding, each character is one byte.
    xhr.overrideMimeType("text/plain; charset=x-user-defined");

    let sent = 0;
    xhr.upload.onprogress = ({ loaded, total, lengthComputable }): void => {
      if (!lengthComputable || loaded === sent) return;
      sent = loaded;
      onMove();
      onProgress({ loaded, total });
    };
    const stream = bodyOf(xhr, onMove);
    const timing = new Timing(request.url);
    let head: Head | undefined;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const settle = (): void => {
      xhr.onloadend = null;
      clearTimeout(timer);
      const wasRedirected = timing.end(xhr.readyState === xhr.DONE && (sent > 0 || !mayBeIntercepted()));
      if (head === undefined) reject(new TypeError("The request failed"));
      else resolve(responseOf(head, stream, isElsewhere(head, request) || wasRedirected));
    };
    xhr.onloadend = settle;
    xhr.onreadystatechange = (): void => {
      if (xhr.readyState < xhr.HEADERS_RECEIVED || xhr.status === 0) return;
      xhr.onreadystatechange = null;
      head = headOf(xhr);
      onMove();
      // A redirect back to the same URL shows only at the end of the response. A web page is not done without that.
      const patience =
        xhr.status === 200 && /html/i.test(head.headers.get("content-type") ?? "") ? LONGEST_TIMER : WAIT_FOR_END;
      if (isElsewhere(head, request)) settle();
      else timer = setTimeout(settle, Math.min(patience, limit / 2));
    };
    signal?.addEventListener("abort", (): void => xhr.abort(), { once: true });
    // XMLHttpRequest changes the charset in the Content-Type of a string.
    xhr.send(
      typeof body === "string" && request.headers.has("Content-Type")
        ? new Blob([body])
        : (body as XMLHttpRequestBodyInit),
    );
  });
}

function bodyOf(xhr: XMLHttpRequest, onMove: () => void): ReadableStream<Uint8Array> {
  const listening = new AbortController();
  return new ReadableStream({
    start(controller): void {
      let taken = 0;
      const take = (): void => {
        const text = xhr.responseText.slice(taken);
        taken += text.length;
        if (text === "") return;
        onMove();
        controller.enqueue(bytesOf(text));
      };
      xhr.addEventListener("progress", take, { signal: listening.signal });
      xhr.addEventListener(
        "loadend",
        (): void => {
          take();
          if (xhr.status === 0) controller.error(new TypeError("The response broke off"));
          else controller.close();
        },
        { signal: listening.signal },
      );
    },
    cancel(): void {
      listening.abort();
      xhr.abort();
    },
  });
}

/** x-user-defined maps the bytes from 0x80 to U+F780 and above. A byte order mark overrides it, and the text is then decoded already. */
function bytesOf(text: string): Uint8Array {
  return /[\x80-\uf77f\uf800-\uffff]/.test(text)
    ? new TextEncoder().encode(text)
    : Uint8Array.from(text, (character) => character.charCodeAt(0));
}

function headOf(xhr: XMLHttpRequest): Head {
  const headers = new Headers();
  for (const [, name = "", value = ""] of xhr.getAllResponseHeaders().matchAll(/^(.+?): (.*)$/gm))
    safely(() => headers.append(name, value));
  return { status: xhr.status, statusText: xhr.statusText, url: xhr.responseURL, headers };
}

const isElsewhere = ({ url }: Head, sent: Request): boolean => url !== "" && url !== sent.url.split("#")[0];

/** The constructor refuses some statuses that servers send. */
function responseOf(
  { headers, ...head }: Head,
  body: ReadableStream<Uint8Array>,
  redirected: boolean | undefined,
): Response {
  return withFields(new Response(body, { headers }), {
    ...head,
    ...(redirected !== undefined && { redirected }),
    ok: head.status >= 200 && head.status < 300,
  });
}

/** XMLHttpRequest shows only the final URL. Resource Timing also shows a redirect back to the same one, unless another origin withholds that. */
class Timing {
  readonly #url: string;
  readonly #began = performance.now();
  readonly #entries: PerformanceEntry[] = [];
  readonly #observer: PerformanceObserver | undefined;

  constructor(url: string) {
    this.#url = url;
    this.#observer = safely(() => {
      const observer = new PerformanceObserver((list): void => void this.#entries.push(...list.getEntriesByName(url)));
      observer.observe({ type: "resource" });
      return observer;
    });
  }

  /**
   * Returns whether the request was redirected, or undefined if that is unknown. Of the entries with its URL, its own began closest to `began`.
   * `isObserved`: it has ended, and no service worker has sent it.
   */
  end(isObserved: boolean): boolean | undefined {
    const entries = [...this.#entries, ...(this.#observer?.takeRecords() ?? [])] as PerformanceResourceTiming[];
    this.#observer?.disconnect();
    const distance = ({ startTime }: PerformanceEntry): number => Math.abs(startTime - this.#began);
    const candidates = entries
      .filter(({ name, initiatorType }) => name === this.#url && initiatorType === "xmlhttprequest")
      .sort((a, b) => distance(a) - distance(b));
    if (candidates[0] === undefined) return undefined;
    if (candidates[0].redirectEnd > 0) return true;
    // Times that are withheld read as 0. Requests that began together can't be told apart.
    return isObserved && candidates.every(({ responseStart, redirectEnd }) => responseStart > 0 && redirectEnd === 0)
      ? false
      : undefined;
  }
}
