import type { Message, MessageEnvelope, Transaction } from "../../broker/index.js";
import type { StoredRequest } from "../../shared/types/request.js";

/** What a response means: remove the message, send it again later, or fail it as UnrecoverableError does. */
export type Verdict = "done" | "retry" | "fail";

/** What `httpTransport` and `replay` have in common. */
export interface HttpOptions {
  /**
   * Headers of every request, such as a token, or a function that returns them before each attempt. The function gets the request without its body,
   * and may return `undefined` as the value of a header to leave out. If it throws, the request is retried. Throw `SignInRequired` to make it wait for its user.
   * A running `replay` also calls it when its broker enqueues a request without a `subject`, to learn whose that is.
   */
  headers?: HeadersInit | ((request: Request) => HeadersInit | Record<string, string | undefined> | Promise<HeadersInit | Record<string, string | undefined>>);
  /**
   * Milliseconds for one request and its answer. Default: 30 000, and 1 000 more for each 10 kB of the body. Infinity: no limit, except 120 s for a call of a route.
   * While `httpTransport` itself reads envelopes or a reply, the time starts again whenever bytes arrive. With several envelopes in a request, the default is at most 50 000.
   */
  timeout?: number;
  /** In place of the global `fetch`. */
  fetch?: typeof fetch;
  /**
   * false: no `Idempotency-Key` header is added. A function maps the default key to the header's value. Not for the envelope protocol.
   * The key is sent bare. To quote it, as the IETF's draft does, pass `(key) => JSON.stringify(key)`. Do not change this option while requests are pending,
   * because the server may see two different keys.
   */
  idempotencyKey?: false | ((key: string) => string);
}

/** Options of `replay`. */
export interface ReplayOptions extends HttpOptions {
  /**
   * The origins, other than the page's, that get the credentials from `headers`, such as `["https://api.example.com"]`. Default: none.
   * A request to any other origin goes without them. If it was made with a credential, or gets a 401, it waits, and its `lastError` names this option.
   * Without a `location`, as under Node.js, every origin gets them.
   */
  origins?: readonly (string | URL)[];
  /**
   * The request fails once so many of its attempts have got a 5xx or no answer. Those made offline or cut off by a reload, and answers with `Retry-After`, are not counted,
   * and `retryNow` starts the count again. Default: Infinity.
   */
  maxServerFailures?: number;
  /**
   * Reports how much of each body is sent, with `tx.progress`. An attempt then ends when no byte has moved for `timeout`. It needs XMLHttpRequest, so a request goes by `fetch`
   * and reports nothing in a service worker, under CapacitorHttp, with the option `fetch`, with `credentials: "omit"`, or with its own `redirect`, `cache`, `referrer`, `referrerPolicy` or `mode`.
   * A service worker also hides the progress of a request that it answers with `respondWith`. With progress, a server on another origin always gets a CORS preflight.
   */
  progress?: boolean;
  /**
   * Called before each attempt. May return another request to send, to which `Idempotency-Key` and `headers` are added unless it has them or they were removed,
   * or "done" to remove the message without sending it. If it throws anything but UnrecoverableError, the message is retried.
   */
  request?(request: Request, message: Message<StoredRequest>, tx: Transaction): Request | "done" | void | Promise<Request | "done" | void>;
  /**
   * Called with every response, whose body is unread. Returns a verdict, or nothing to leave it to the answer table. Its calls on `tx` commit only if the request is done.
   * If it throws, the message is retried.
   */
  onResponse?(response: Response, message: Message<StoredRequest>, tx: Transaction): Verdict | void | Promise<Verdict | void>;
}

/**
 * The `result` in the outcome of a request that `replay` has sent. A server on another origin must expose `Location` and `ETag` (CORS).
 * @typeParam B The body.
 */
export interface ReplayResult<B = unknown> {
  /** The status of the response. */
  status: number;
  /** Its `Location` header, or null. */
  location: string | null;
  /** Its `ETag` header, or null. */
  etag: string | null;
  /** The parsed JSON, in which an unsafe integer is a string, or else the text. Null above 64 KiB, or if it broke off and the request could not safely be repeated. */
  body: B | null;
}

/** Options of `httpTransport`. */
export interface HttpTransportOptions extends HttpOptions {
  /** Where the messages are POSTed: http or https. What is relative is so to the page. */
  url: string | URL;
  /**
   * "plain", the default: one POST for each message, to an endpoint that need not know of any of this. "envelope": one POST of a JSON array of envelopes, to an
   * endpoint that speaks the wire protocol.
   */
  protocol?: "plain" | "envelope";
  /**
   * Plain only. Another request for this message: what of a RequestInit is given replaces what would be sent; a Request is sent as it is, with an Idempotency-Key
   * unless it has one; null sends nothing, and counts as acknowledged. Asked at each attempt, for EndDialog and Error too, of which nothing is sent without it.
   * What it throws means: not now.
   */
  request?: (envelope: MessageEnvelope) => RequestInit | Request | null | Promise<RequestInit | Request | null>;
  /**
   * Plain only. Reads a message for the conversation from the answer to one that was accepted. Default: the answer itself, if it is JSON with a `messageType`, up to 4 MiB. What it
   * throws means: the message is sent again, with the same Idempotency-Key.
   */
  reply?: (response: Response, envelope: MessageEnvelope) => Promise<{
    /** Default: "DEFAULT". */
    messageType?: string;
    /** Any structured-clone value. */
    body?: unknown;
  } | void>;
  /** Plain only. Called with every response, whose body is unread. Returns a verdict, or nothing to leave it to the answer table. If it throws, the message is retried. */
  onResponse?(response: Response, envelope: MessageEnvelope): Verdict | void | Promise<Verdict | void>;
  /**
   * What a refusal means. "hold", the default of "plain": `failed()` lists the message, and its conversation waits until it is retried or discarded.
   * "error-queue": the message moves there, and later ones overtake it. "end", and always so with "envelope": an Error message on the conversation, whose code is the status.
   */
  onRefused?: "hold" | "error-queue" | "end";
}
