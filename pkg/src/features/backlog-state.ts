// What a backlog knows about its queue, and every transition of that. Times are by the monotonic clock.
import type { GroupIndex } from "./group-index.js";

export type BacklogState =
  /** The queue has not been read, or the index was outdated. */
  | { readonly name: "unlisted" }
  | Listed
  /** Reading the queue has failed. For a while no message is passed over, so that a plain receive reports why. */
  | { readonly name: "unreadable"; readonly at: number }
  /** A destination answers again, and the commit that ends the waits of its messages is under way. */
  | { readonly name: "resuming"; readonly commit: Promise<unknown> }
  | { readonly name: "closed" };

export interface Listed {
  readonly name: "listed";
  readonly index: GroupIndex;
  /** When the last reading began. */
  readonly at: number;
  /** What has happened since. "work": a message has become ready. A "change" may have removed one that others waited behind. */
  readonly news: "none" | "change" | "work";
  /** The destinations whose probe is due and found no message. */
  readonly exhausted: readonly string[];
}

export type BacklogEvent =
  /** A reading begins. What is committed from here on counts as news. */
  | { readonly type: "read"; readonly index: GroupIndex; readonly at: number; readonly exhausted: readonly string[] }
  | { readonly type: "read-failed"; readonly at: number }
  | { readonly type: "change" | "work" }
  | { readonly type: "exhausted"; readonly destination: string }
  | { readonly type: "outdated" }
  | { readonly type: "resume" | "resumed"; readonly commit: Promise<unknown> }
  | { readonly type: "close" };

export const UNLISTED: BacklogState = { name: "unlisted" };

export function transition(state: BacklogState, event: BacklogEvent): BacklogState {
  if (state.name === "closed" || event.type === "close") return { name: "closed" };
  if (event.type === "resume") return { name: "resuming", commit: event.commit };
  if (state.name === "resuming") return event.type === "resumed" && event.commit === state.commit ? UNLISTED : state;
  if (event.type === "read")
    return { name: "listed", index: event.index, at: event.at, news: "none", exhausted: event.exhausted };
  if (state.name !== "listed") return state;
  switch (event.type) {
    case "read-failed":
      return { name: "unreadable", at: event.at };
    case "change":
    case "work":
      return state.news === "work" ? state : { ...state, news: event.type };
    case "exhausted":
      return { ...state, exhausted: [...state.exhausted, event.destination] };
    case "outdated":
      return UNLISTED;
    case "resumed":
      return state;
  }
}
