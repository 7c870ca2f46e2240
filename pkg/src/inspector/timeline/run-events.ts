// The rows of a run's timeline: its history, the call in hand, and the steps and undos that have no entry in the history.
import type { Run, RunEvent } from "../../broker/index.js";
import type { InspectedRun } from "../runs.js";

export type Status =
  | "Started"
  | "Done"
  | "Refused"
  | "No answer"
  | "Undone"
  | "Cancelled"
  | "Deadline passed"
  | "Abandoned"
  | "Under way"
  | "Retrying"
  | "Waiting"
  | "Stuck"
  | "Not reached"
  | "No outcome"
  | "No undo"
  | "Not undone"
  | "Ended";

/** A symbol, so that the details and downloads leave it out. */
export const POSITION: unique symbol = Symbol("position");

/** Where a row is drawn. 0 is the start, and n is the nth step. */
export interface Position {
  /** Where the run was before. Undefined if its path does not come into this row. */
  from: number | undefined;
  /** Where it is after this row. Undefined if its path does not leave it. */
  to: number | undefined;
  mark: number;
}

interface Entry {
  /** Null for an event of the whole run. */
  step: string | null;
  isUndo: boolean;
  status: Status;
  /** When it has happened, or when it is tried again. */
  time: Date | null;
  error: string | null;
  input?: unknown;
  result?: unknown;
}

export type RunRow = Entry & { [POSITION]: Position };

const STATUSES: Record<RunEvent["outcome"], Status> = {
  done: "Done",
  refused: "Refused",
  unanswered: "No answer",
  undone: "Undone",
  cancelled: "Cancelled",
  signalled: "Done",
  timedout: "No answer",
  expired: "Deadline passed",
  abandoned: "Abandoned",
};
/** The run's path passes these rows by. */
const PASSED_BY: Status[] = ["Not reached", "No outcome", "No undo", "Not undone"];

/** It stays the same when the call in hand gets its outcome. A step can be unanswered and then refused. */
export const keyOf = ({ step, isUndo, status }: Entry): string =>
  JSON.stringify([step, isUndo, step === null || status === "No answer" ? status : ""]);

function entry(step: string | null, status: Status, rest?: Partial<Entry>): Entry {
  return { step, isUndo: false, status, time: null, error: null, ...rest };
}

function recorded({ results }: Run, { outcome, step, at, error }: RunEvent): Entry {
  const result = outcome === "done" && step !== null && { result: results[step] };
  return entry(step, STATUSES[outcome], { isUndo: outcome === "undone", time: at, error, ...result });
}

function inHand({ run, call, isUnderWay, failure }: InspectedRun, step: string): Entry {
  const rest = { isUndo: call?.isUndo === true, error: failure ?? null };
  if (run.state === "stuck") return entry(step, "Stuck", rest);
  if (isUnderWay) return entry(step, "Under way", rest);
  return entry(step, run.retryAt === null ? "Waiting" : "Retrying", { ...rest, time: run.retryAt });
}

function forward(inspected: InspectedRun): Entry[] {
  const { run, call } = inspected;
  const events = run.history.filter(({ outcome }) => outcome !== "undone" && outcome !== "abandoned");
  const untried = run.steps.filter((step) => !events.some((event) => event.step === step));
  return [
    ...events.map((event) => recorded(run, event)),
    ...untried.map((step) => {
      if (step === call?.step && !call.isUndo) return inHand(inspected, step);
      // An abandon does not wait for the attempt that may be under way.
      return entry(step, run.state === "abandoned" && step === run.step ? "No outcome" : "Not reached");
    }),
  ];
}

function backward(inspected: InspectedRun): Entry[] {
  const { run, call } = inspected;
  if (run.cause === null) return [];
  const find = (step: string, outcome: RunEvent["outcome"]): RunEvent | undefined =>
    run.history.find((event) => event.step === step && event.outcome === outcome);
  const applied = run.steps.filter((step) => find(step, "done") ?? find(step, "unanswered"));
  const next = run.steps.indexOf(run.step ?? "");
  return applied.reverse().map((step) => {
    const undone = find(step, "undone");
    if (undone !== undefined) return recorded(run, undone);
    if (step === call?.step && call.isUndo) return inHand(inspected, step);
    return entry(step, run.steps.indexOf(step) > next ? "No undo" : "Not undone", { isUndo: true });
  });
}

function end({ state, endedAt, lastError }: Run): Entry[] {
  if (state === "abandoned") return [entry(null, "Abandoned", { time: endedAt, error: lastError })];
  return endedAt === null ? [] : [entry(null, "Ended", { time: endedAt })];
}

export function rowsOf(inspected: InspectedRun): RunRow[] {
  const { run } = inspected;
  const start = entry(null, "Started", { time: run.startedAt, input: run.input });
  const entries = [start, ...forward(inspected), ...backward(inspected), ...end(run)];
  const isOnPath = entries.map(({ status }) => !PASSED_BY.includes(status));
  const last = isOnPath.lastIndexOf(true);
  let current = 0;
  return entries.map((each, index) => {
    const from = index > 0 && index <= last ? current : undefined;
    const isBackAtStart = each.status === "Ended" && run.state === "undone";
    const mark = each.step === null ? (isBackAtStart ? 0 : current) : run.steps.indexOf(each.step) + 1;
    if (isOnPath[index]) current = mark;
    return { ...each, [POSITION]: { from, to: index < last ? current : undefined, mark } };
  });
}
