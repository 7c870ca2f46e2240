// What every view is given.
import { createContext } from "preact";
import { useContext, useReducer } from "preact/hooks";
import type { Broker, PendingMessage } from "../index.js";
import type { Action } from "./confirm.js";
import type { Monitor, Snapshot } from "./monitor.js";

/** A view, and what it starts with. */
export interface Place {
  view: "Overview" | "Queues" | "Messages" | "Pending" | "Outcomes" | "Conversations" | "Groups" | "Delayed" | "Transmission" | "Errors" | "Archive";
  queue?: string;
  key?: string;
  state?: PendingMessage["state"];
  search?: string;
  /** The `Source.key` of the row to select: in Pending, a message id. */
  selected?: string;
}

export interface Inspection extends Snapshot {
  broker: Broker;
  monitor: Monitor;
  place: Place;
  go(place: Place): void;
  /** Asks the user, and runs the action if they agree. */
  confirm(action: Action): void;
}

export const InspectionContext = createContext<Inspection | undefined>(undefined);

export const useInspection = () => useContext(InspectionContext) as Inspection;

/** A function that renders the component again, for state that lives outside of it. */
export const useRedraw = () => useReducer<number, void>((count) => count + 1, 0)[1];
