// The states of a reader pool, and every transition between them. activation.ts does what each state asks for.

export type Phase =
  /** It looks for messages as soon as a reader is free. */
  | "ready"
  /** A receive that does not wait is under way. */
  | "looking"
  /** The look found nothing, and a receive waits for the next message. */
  | "listening"
  /** The look found nothing that may be tried. It waits for a probe to be due or, in a drain, for the running readers. */
  | "waiting"
  /** The readers stay in their groups and no other is free. A look after each commit would double the storage transactions. */
  | "deferred"
  /** The queue is off, or its activation. */
  | "off"
  /** It leaves the storage alone after a failure. */
  | "paused"
  /** It takes nothing more, and ends with its last reader. */
  | "stopping";

export interface PoolState {
  readonly phase: Phase;
  readonly readers: number;
  /** Failures of the storage since the last commit. */
  readonly failures: number;
  /** What has happened to the queue since the last look began. "work": there may be a message to take. */
  readonly news: "none" | "change" | "work";
  /** Why it can't go on. */
  readonly fatal?: { readonly error: unknown };
}

export type PoolEvent =
  | { readonly type: "look" }
  /** The look found nothing. */
  | { readonly type: "empty"; readonly next: "listening" | "waiting" | "off" }
  /** A commit has touched the queue. */
  | { readonly type: "change" }
  /** A message has become ready, or a reader has left its group. */
  | { readonly type: "work" }
  /** The last look is outdated, for a reason that a waiting receive would not notice. */
  | { readonly type: "recheck" }
  /** The time of the present phase is over. */
  | { readonly type: "elapsed" }
  | { readonly type: "reader-started" | "reader-kept-group" | "reader-ended" }
  | { readonly type: "committed" | "failed" }
  | { readonly type: "stop"; readonly fatal?: { readonly error: unknown } };

export const INITIAL: PoolState = { phase: "ready", readers: 0, failures: 0, news: "none" };

/** A drain stops where an activation would wait. */
export function transition(state: PoolState, event: PoolEvent, isDrain: boolean): PoolState {
  const { phase, readers, failures, news } = state;
  const enter = (next: Phase): PoolState => (phase === "stopping" ? state : { ...state, phase: next });
  const recheck = (): PoolState => (phase === "paused" ? state : enter("ready"));
  switch (event.type) {
    case "look":
      return { ...enter("looking"), news: "none" };
    case "empty":
      // In any other phase, an event has outdated the look.
      if (phase !== "looking") return state;
      if (news === "work" || (news === "change" && event.next === "off")) return enter("ready");
      if (isDrain) return enter(readers === 0 || event.next === "off" ? "stopping" : "waiting");
      return enter(event.next);
    case "change":
      return phase === "off" ? enter("ready") : { ...state, news: news === "work" ? news : "change" };
    case "work":
      return phase === "looking" || phase === "listening" ? { ...state, news: "work" } : recheck();
    case "recheck":
      return recheck();
    case "elapsed":
      return enter("ready");
    case "reader-started":
      return { ...recheck(), readers: readers + 1 };
    case "reader-kept-group":
      return ["looking", "listening", "waiting"].includes(phase)
        ? enter(news === "work" ? "ready" : "deferred")
        : state;
    case "reader-ended":
      return { ...recheck(), readers: readers - 1 };
    case "committed":
      return { ...state, failures: 0 };
    case "failed":
      return { ...enter(isDrain ? "stopping" : "paused"), failures: failures + 1 };
    case "stop":
      return phase === "stopping" ? state : { ...enter("stopping"), ...(event.fatal && { fatal: event.fatal }) };
  }
}
