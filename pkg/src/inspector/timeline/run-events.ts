// The rows of a run's timeline: its history, the call in hand, and the steps and undos that have no entry in the history.
import type { Run, RunEvent } from "../../broker/index.js";
import { eventOf, type InspectedRun, mayBeApplied } from "../runs.js";

export type Status =
  | "Started"
  | "Done"
  | "Refused"
  | "No answer"
  | "Undone"
  | "Signalled"
  | "Timed out"
  | "Expired"
  | "Cancelled"
  | "Deadline passed"
  | "Abandoned"
  | "Under way"
  | "Retrying"
  | "Waiting"
  | "Awaiting signal"
  | "Stuck"
  | "Not reached"
  | "Not done"
  | "Outcome unknown"
  | "No signal"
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
  /** The row's place. That of an entry of the history stays the same, unless it is an undo. */
  index: number;
}

interface Entry {
  /** Null for an event of the whole run. */
  step: string | null;
  isUndo: boolean;
  status: Status;
  /** When it has happened, or when it is tried again. */
  time: Date | null;
  error: string | null;
  /** Why its outcome is unknown. */
  doubt?: string;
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
  signalled: "Signalled",
  timedout: "Timed out",
  expired: "Deadline passed",
  abandoned: "Abandoned",
};
/** The run's path passes these rows by. A signal may come long before the run reaches its step. */
const PASSED_BY: Status[] = [
  "Signalled",
  "Not reached",
  "Not done",
  "Outcome unknown",
  "No signal",
  "No undo",
  "Not undone",
];
/** Another row of the same step may follow these. A wait times out once more after each retry. */
const INTERIM: Status[] = ["No answer", "Signalled", "Timed out"];
const CUT_OFF = { doubt: "An attempt at this step may have been applied." };
const UNRECORDED = { doubt: "An abandon does not record whether an attempt was made, or how it ended." };

/** It stays the same when the call in hand gets its outcome. */
export const keyOf = ({ step, isUndo, status, [POSITION]: { index } }: RunRow): string =>
  JSON.stringify(INTERIM.includes(status) ? index : [step, isUndo, step === null ? status : ""]);

function entry(step: string | null, status: Status, rest?: Partial<Entry>): Entry {
  return { step, isUndo: false, status, time: null, error: null, ...rest };
}

function recorded({ results }: Run, { outcome, step, at, error }: RunEvent): Entry {
  const result = outcome === "done" && step !== null && { result: results[step] };
  const status = outcome === "expired" && step !== null ? "Expired" : STATUSES[outcome];
  return entry(step, status, { isUndo: outcome === "undone", time: at, error, ...result });
}

/** A run that compensates stays at a step's `run` only if an attempt at that may have taken effect. */
const isInDoubt = ({ run, call }: InspectedRun, step: string | null): boolean =>
  run.cause !== null && call?.step === step && !call.isUndo;

function inHand(inspected: InspectedRun, step: string | null): Entry {
  const { run, call, isUnderWay, failure } = inspected;
  const rest = { isUndo: call?.isUndo === true, error: failure ?? null };
  if (run.state === "stuck") return entry(step, "Stuck", rest);
  if (run.waitingFor !== null) return entry(step, "Awaiting signal", rest);
  if (isUnderWay) return entry(step, "Under way", rest);
  if (isInDoubt(inspected, step)) return entry(step, "Outcome unknown", { ...rest, ...CUT_OFF });
  return entry(step, run.retryAt === null ? "Waiting" : "Retrying", { ...rest, time: run.retryAt });
}

/** An abandon does not wait for the answer to a call, and does not record whether one was under way. */
const isAbandonedAt = (run: Run, step: string): boolean => eventOf(run, "abandoned")?.step === step;

function forward(inspected: InspectedRun, awaited: unknown[]): Entry[] {
  const { run, call } = inspected;
  const events = run.history.filter(({ outcome }) => outcome !== "undone" && outcome !== "abandoned");
  const outcomes = events.filter(({ outcome }) => outcome !== "signalled" && outcome !== "timedout");
  const open = run.steps.filter((step) => !outcomes.some((event) => event.step === step));
  // The history has no entry for an attempt that certainly had no effect, so this step may have been tried.
  const turnedAt =
    run.cause === null ? undefined : run.steps[events.filter(({ outcome }) => outcome === "done").length];
  return [
    ...events.map((event) => recorded(run, event)),
    ...open.map((step) => {
      if (step === call?.step && !call.isUndo) return inHand(inspected, step);
      if (awaited.includes(step)) return entry(step, "No signal");
      if (isAbandonedAt(run, step)) return entry(step, "Outcome unknown", UNRECORDED);
      return entry(step, step === turnedAt ? "Not done" : "Not reached");
    }),
  ];
}

function backward(inspected: InspectedRun, undoable: string[] | undefined): Entry[] {
  const { run, call } = inspected;
  if (run.cause === null) return [];
  const applied = run.steps.filter(
    (step) => mayBeApplied(run, step) || isInDoubt(inspected, step) || isAbandonedAt(run, step),
  );
  const next = run.steps.indexOf(eventOf(run, "abandoned")?.step ?? run.step ?? "");
  return applied.reverse().flatMap((step) => {
    const undone = run.history.find((event) => event.step === step && event.outcome === "undone");
    if (undone !== undefined) return recorded(run, undone);
    if (step === call?.step && call.isUndo) return inHand(inspected, step);
    if (isAbandonedAt(run, step) && mayBeApplied(run, step))
      return entry(step, "Outcome unknown", { isUndo: true, ...UNRECORDED });
    if (undoable === undefined) return [];
    const isLeft = undoable.includes(step) && run.steps.indexOf(step) <= next;
    return entry(step, isLeft ? "Not undone" : "No undo", { isUndo: true });
  });
}

function end(inspected: InspectedRun): Entry[] {
  const { run, call } = inspected;
  const abandoned = eventOf(run, "abandoned");
  const last = abandoned ? [entry(null, "Abandoned", { time: abandoned.at, error: abandoned.error })] : [];
  if (run.endedAt === null) return call === undefined ? [...last, inHand(inspected, null)] : [];
  return abandoned ? last : [entry(null, "Ended", { time: run.endedAt })];
}

/** `awaited` has the steps at which the run has begun to wait, and `undoable` those that have an undo, if that is known. */
export function rowsOf(inspected: InspectedRun, awaited: unknown[], undoable: string[] | undefined): RunRow[] {
  const { run } = inspected;
  const start = entry(null, "Started", { time: run.startedAt, input: run.input });
  const entries = [start, ...forward(inspected, awaited), ...backward(inspected, undoable), ...end(inspected)];
  const isOnPath = entries.map(({ status }) => !PASSED_BY.includes(status));
  const last = isOnPath.lastIndexOf(true);
  let current = 0;
  return entries.map((each, index) => {
    const from = index > 0 && index <= last ? current : undefined;
    const isBackAtStart = each.status === "Ended" && run.state === "undone";
    const mark = each.step === null ? (isBackAtStart ? 0 : current) : run.steps.indexOf(each.step) + 1;
    if (isOnPath[index]) current = mark;
    return { ...each, [POSITION]: { from, to: index < last ? current : undefined, mark, index } };
  });
}
