import type { DropCause } from "./archive.js";
import type { ConversationState, Message } from "./messages.js";
import type { Handle, MessageId } from "./verbs.js";

/**
 * Each fires in every open broker of the origin, except "close" and "storage-lost", and at most once per commit for what it names: a queue, an endpoint, a message.
 * Other tabs may hear of several commits at once. Hints: rows and `stats()` are the truth.
 */
export interface BrokerEvents {
  /** What a commit touched; everything, when a page is back that was put away or frozen. */
  changed: {
    /** The queues whose rows or options changed, by name. */
    queues: readonly string[];
    /** Some conversation began, changed or went. */
    conversations: boolean;
    /** The delayed messages changed. */
    delayed: boolean;
    /** The transmission queue changed. */
    transmission: boolean;
    /** The archive changed. */
    archive: boolean;
  };
  /** Something became ready. */
  "message-enqueued": {
    /** Where. */
    queue: string;
  };
  /** A handler has called `tx.progress`. It fires at most ten times a second for an attempt at a message, and always for its last report. */
  progress: {
    /** The message's queue. */
    queue: string;
    /** The message. */
    messageId: MessageId;
    /** Its key, or null. */
    key: string | null;
    /** How much is done; for an upload, in bytes. */
    loaded: number;
    /** How much there is, or null if that is unknown. */
    total: number | null;
  };
  /** A queue was switched off. */
  "queue-disabled": {
    /** Which one. */
    queue: string;
    /** "altered": by alterQueue. "poison": by rollbacks. */
    reason: "poison" | "altered";
  };
  /**
   * A message can be neither handled nor delivered any more. It is in the archive, unless it was unreadable, or its envelope was refused and its sender still has it.
   * Of messages that are dropped together, the first 100 have an event each, and one more event has the number of the rest in its `reason`.
   */
  "message-dropped": {
    /** Why, as a code. */
    cause: DropCause;
    /** Why, in a sentence. */
    reason: string;
    /** If it arrived from another broker: the fields of its envelope that could be read, without headers and body. */
    envelope?: unknown;
    /** What is known of the message, without its body. `conversationHandle` is that of its row in the archive. */
    message?: Partial<Message>;
  };
  /** Another broker, or a server, has acknowledged a message. */
  "message-transmitted": {
    /** The message. */
    messageId: MessageId;
    /** The endpoint that sent it. */
    conversationHandle: Handle;
  };
  /** Messages of an endpoint can't be transmitted for now, for a reason that is not the one before: no route, a server that is away or wants other credentials. */
  "transmission-failed": {
    /** The endpoint. */
    conversationHandle: Handle;
    /** Why, in a sentence. */
    status: string;
  };
  /**
   * An attempt of a handler failed, or a message expired. A window or worker without a listener logs each cause once on the console: the failures
   * of its own handlers, except `RetryLater`, and messages that expire, are refused or can't be delivered.
   */
  "message-failed": {
    /** The message. */
    messageId: MessageId;
    /** Its queue; of a delayed message where it was to go: a queue, or the handle of a conversation. */
    queue: string;
    /** Its endpoint; "" of a delayed message of `enqueue`, which has none yet. */
    conversationHandle: Handle;
    /** If `queue` is a saga: the id of the run. */
    run?: string;
    /** With `run`: the name of the step. */
    step?: string;
    /** With `run`: whether it is the step's `undo` that has failed. */
    isUndo?: boolean;
    /** What was thrown: { name, message, code }. `message` also quotes the error's `cause`. */
    error: unknown;
    /** Attempts that have failed so far. */
    attempts: number;
    /** What comes next. */
    next: "immediate" | "delayed" | "error-queue" | "rollback" | "hold";
    /** When, if it is later. */
    retryAt: Date | null;
  };
  /** Something is wrong that is no message's fault. It is tried again after a pause, which grows. A window or worker without a listener logs each cause once on the console. */
  "critical-error": {
    /** What was being done. "recovery": messages were received, handled or counted, or a step's result was stored. "store", "fetch", "dispatch": delayed messages were stored, read or delivered. "transmission": a route. "relay": staged records were moved. */
    source: "store" | "fetch" | "dispatch" | "recovery" | "transmission" | "relay";
    /** What it failed with: { name, message, code }. */
    error: unknown;
  };
  /** An endpoint went into another state. */
  "conversation-changed": {
    /** The endpoint. */
    handle: Handle;
    /** Its new state. CD: it is gone. */
    state: ConversationState;
  };
  /**
   * The database of the last visit is gone, and this is a new one. Fires once, just after the first listener is added.
   * Without the option `lastInstanceId`, a page compares the id with a copy in localStorage. That misses an eviction, which deletes the copy too, and
   * reports a loss after a worker's `deleteBroker`.
   */
  "storage-lost": {
    /** The id of the database that was lost. */
    lostInstanceId: string;
    /** The id of the new one. */
    instanceId: string;
  };
  /** This broker is closed: every later call rejects with Closed. */
  close: {
    /** By whom: `close`, `deleteBroker`, a newer version of the package in another tab, the browser. */
    reason: "closed" | "deleted" | "upgraded-elsewhere" | "storage-lost";
  };
}
