// What every view is given.
import { createContext } from "preact";
import { useContext, useLayoutEffect, useReducer, useRef } from "preact/hooks";
import type { Broker } from "../broker/index.js";
import type { Action } from "./confirm.js";
import type { Monitor, Snapshot } from "./monitor.js";

/** A conversation, by its id or by either handle. Or a group, by its id. */
export type Subject = { conversation: string } | { group: string };

export interface RunName {
  saga: string;
  id: string;
}

export const VIEW_NAMES = ["Overview", "Sagas", "Queues", "Messages", "Pending", "Outcomes", "Conversations", "Groups", "Delayed", "Transmission", "Errors", "Archive"] as const;
/** What a user can type or choose in a toolbar. */
export const CHOICES = ["search", "queue", "exactKey", "state", "age", "grouping", "order"] as const;
export type Choice = (typeof CHOICES)[number];

/** A view, and what is chosen in it. */
export interface Place extends Partial<Record<Choice, string>> {
  view: (typeof VIEW_NAMES)[number];
  /** The `Source.key` of the row to select: in Pending and in a timeline, a message id. */
  selected?: string;
  /** Shown instead of the view's list. */
  timeline?: Subject;
  /** Likewise. */
  run?: RunName;
}

export interface Inspection extends Snapshot {
  broker: Broker;
  monitor: Monitor;
  place: Place;
  go(place: Place): void;
  choose(name: Choice, value: string): void;
  /** The place before a link was followed. */
  back: { view: string; go(): void };
  /** Nothing may be changed. */
  isReadOnly: boolean;
  /** Puts a sentence into the status bar. */
  say(text: string): void;
  /** Asks the user, and runs the action if they agree. */
  confirm(action: Action): void;
}

export const InspectionContext = createContext<Inspection | undefined>(undefined);

export const useInspection = () => useContext(InspectionContext) as Inspection;

/** A ref for a box of buttons. `onLost` is called when a render removes the one that has the focus. */
export function useFocusFallback(onLost: () => void) {
  const box = useRef<HTMLDivElement>(null);
  const root = box.current?.getRootNode() as ShadowRoot | undefined;
  const focused = box.current?.contains(root?.activeElement ?? null) ? root?.activeElement : undefined;
  useLayoutEffect(() => {
    if (focused?.isConnected === false) onLost();
  });
  return box;
}

/** A function that renders the component again, for state that lives outside of it. */
export const useRedraw = () => useReducer<number, void>((count) => count + 1, 0)[1];
