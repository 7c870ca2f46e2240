import type { Handle, MessageId, Repeat } from "./verbs.js";

/**
 * Messages with the same key, such as a record's id, are handled in order. A delayed message takes its place in its key when it falls due, not when it is enqueued.
 * At most 1 024 characters. A number is the same key as its decimal text.
 */
export type Key = string | number;

/**
 * A key whose pending messages another message waits for. A bare key is of that message's own queue.
 *
 * - If an awaited message is replaced, the waiting message waits for the replacement.
 * - A replacement also waits for whatever the replaced messages waited for.
 * - If B waits for A, and A's replacement names B in `after`, both would wait for ever. So a replacement that would wait for itself replaces nothing, and is
 *   enqueued behind the old message.
 * - If you cancel a message that is on hold because its dependency was cancelled, the messages that wait for it go on hold in turn.
 * - `drain` and `idle()` do not wait for an awaited message of another queue.
 */
export type Dependency =
  | Key
  | {
      /** The queue of the key. */
      queue: string;
      /** The key. */
      key: Key;
    };

/** Selects pending messages. An absent field matches every message. */
export interface PendingFilter {
  /** Those that were enqueued with this key, at any priority. The cost does not depend on the other keys. Null counts as absent, but `cancel` and `retryNow` accept it only with a `messageId`. */
  key?: Key | null;
  /**
   * The message with this id. If it is ready or finished, and not among the last 8 192 that this tab has stored or listed, finding it reads the messages
   * of `key`, or else of the queue.
   */
  messageId?: MessageId;
  /** Those in this state. For "retrying" or "failed", the call reads the queue's messages in both states. */
  state?: PendingMessage["state"];
}

/** How far an attempt is. */
export interface Progress {
  /** How much is done; for an upload, in bytes. */
  loaded: number;
  /** How much there is, or null if that is unknown. */
  total: number | null;
}

/** Why a message has failed or waits. Decide by this, because the words of `lastError` may change. */
export interface Reason {
  /**
   * The cause. Most kinds describe a request that `replay` or `offline.fetch` sends. Later versions may add kinds.
   *
   * | Kind | Meaning |
   * |---|---|
   * | `"unanswered"` | The network failed, the time ran out, or the response broke off |
   * | `"answered"` | The response calls for a retry, as a 401 or a 500 does |
   * | `"portal"` | A web page or a challenge came instead of the API's answer, as from a captive portal or a firewall |
   * | `"signIn"` | The request waits for its user to sign in |
   * | `"paused"` | The request's server has asked for a pause |
   * | `"outage"` | Other requests to the same server are failing |
   * | `"failing"` | The request has failed with a 5xx, or it waits because the server can't deliver its form's page |
   * | `"refused"` | The request has failed, because the server refused the last attempt |
   * | `"unsure"` | The request has failed without showing whether it was applied |
   * | `"superseded"` | The request has failed, and a later write to its URL has succeeded. No retry sends it |
   * | `"dependencyCancelled"` | A message that it waited for with `after` was cancelled |
   * | `"waiting"` | It has not failed, and waits for something else, such as a free connection or its queue |
   * | `"thrown"` | A callback of `replay` has thrown, or the request could not be made |
   */
  kind:
    | "unanswered"
    | "answered"
    | "portal"
    | "signIn"
    | "failing"
    | "paused"
    | "outage"
    | "refused"
    | "unsure"
    | "superseded"
    | "dependencyCancelled"
    | "waiting"
    | "thrown";
  /** The HTTP status, if the last attempt got one. */
  status?: number;
  /** Of a failed request: its header `HttpBody` is the start of an HTML page. */
  isPage?: boolean;
}

/**
 * A message that is not done. `pending` lists these in the following order:
 *
 * 1. Messages in the error queue, in the order in which they moved there.
 * 2. Messages in the queue, in the order in which they entered it, whatever their key or priority.
 * 3. Delayed messages, by due time. Those of a custom store come last.
 *
 * Messages that enter the queue in one commit may be grouped by key. So if you enqueue with the keys A, B and A in one transaction, or without awaiting
 * each call, the list can show A, A, B. If you need the order of your calls, put a counter in each message and sort by it.
 *
 * In a `watch`, a large buffer or array in a body is copied only when your code reads it. If you show only progress, do not read the bodies.
 * @typeParam B The body.
 */
export interface PendingMessage<B = unknown> {
  /** The id that `enqueue` returned. */
  messageId: MessageId;
  /** The dialog that it came on, also if it is in the error queue. Null if it was enqueued. */
  conversationHandle: Handle | null;
  /** Its message type: "DEFAULT" if it was enqueued. A conversation's timer, end or Error has one of `SystemMessage`, and that type's body. */
  messageTypeName: string;
  /** The key that it was enqueued with, as text; null if it has none. */
  key: string | null;
  /** As it was enqueued. */
  body: B;
  /** As it was enqueued. After a refusal in `replay`, also `HttpStatus` and `HttpBody`. */
  headers: Record<string, string>;
  /**
   * "ready": it waits for a handler or for the message `blockedBy`, or its handler is running. "delayed": its `delay` is not over.
   * "retrying": it waits for its next attempt. "failed": it is on hold or in the error queue, until `retryNow` or `cancel`.
   */
  state: "ready" | "delayed" | "retrying" | "failed";
  /** A handler in some tab or worker has it. If that one hangs, this stays true until another takes the message over. */
  running: boolean;
  /** What its running attempt has last reported with `tx.progress`; otherwise null. */
  progress: Progress | null;
  /** The id of the message that has to finish first: the first of its key, or one of its `after`. Otherwise null. */
  blockedBy: MessageId | null;
  /**
   * With `replay`: the server may have applied it, so a retry keeps its idempotency key. With another handler: that may have been called. True while it is running.
   * Quick calls share a commit, so in another tab or after a crash it is also true for up to 64 messages that were next.
   */
  mayBeApplied: boolean;
  /** Attempts that have failed. `RetryLater` and the retries of `replay` are not counted. */
  attempts: number;
  /** The text of the last failure, or why it waits: its queue is off, its server is down or has asked for a pause, or the storage is full. */
  lastError: string | null;
  /** The kind of its last failure, or else of its wait. Absent without a `lastError`, after an expiry, and for your own handler's error. */
  reason?: Reason;
  /** When a "delayed" or "retrying" message becomes ready; otherwise null. */
  dueAt: Date | null;
  /** The rule of the series to which it belongs, or null. The series' "delayed" message is its next occurrence. */
  repeat: Repeat | null;
  /** The keys of its `after` that it still waits for. */
  after: {
    /** The queue of the key. */
    queue: string;
    /** The key, as text. */
    key: string;
    /** The messages of that key that it still waits for. Of more than 64, the first 64. */
    messageIds: MessageId[];
  }[];
  /** As it was enqueued: 1 to 10. */
  priority: number;
  /** False if it was enqueued with `ordered: false`. */
  ordered: boolean;
  /** It is "failed" and keeps its place in its key, or it is "delayed" and a message of its `after` was cancelled. False in the error queue. */
  onHold: boolean;
  /** A retry has brought it back from the error queue. It goes before the rest of its key, although it is listed after them. */
  returned: boolean;
  /** When it expires. Null if it never does, or while it has a `timeToLive` instead. */
  expiresAt: Date | null;
  /** While it waits for its `after`: the milliseconds that it will have to live after that wait, if they are limited. Otherwise null. */
  timeToLive: number | null;
}
