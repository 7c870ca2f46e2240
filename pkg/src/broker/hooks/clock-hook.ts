// What a broker and a test clock pass each other.

/** What a test clock wants of a broker. */
export interface Watched {
  /** When something is due next: a delayed message, a timer, a retry; null: nothing. */
  next(): Promise<number | null>;
  /** Does what is due. Gives how many messages came of it. */
  poll(): Promise<number>;
  /** Resolves when the activations have nothing to do. */
  idle(): Promise<unknown>;
  /** Resolves after the storage transactions that have begun, with how many readers have ever started. */
  catchUp(): Promise<number>;
  /** How many readers run now. */
  readonly readers: number;
  /** Whether a `request` has not begun to wait yet, so that its timeout does not run. */
  readonly isAsking: boolean;
  readonly isClosed: boolean;
}

/** What a test clock has for the package. */
export interface ClockHook {
  /** For the broker's own waits: nobody has to go through each of them. */
  sleep(ms: number, signal: AbortSignal): Promise<void>;
  /** For the time limit of an attempt: the clock goes on to it if the attempt gets no further. */
  limit(ms: number, signal: AbortSignal): Promise<void>;
  watch(broker: Watched): void;
}
