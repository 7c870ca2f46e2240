// The runs of sagas, and what each waits for.
import { isBrokerError, type QueueInfo, type Run, type RunEvent, type RunState } from "../broker/index.js";
import type { RunName } from "./context.js";
import type { Tone } from "./controls.js";
import { conversationsOf, type Side } from "./conversations.js";
import { clockTime, quoted, sentence } from "./format.js";
import type { Monitor } from "./monitor.js";

export const RUN_STATES: Record<RunState, [name: string, tone: Tone]> = {
  stuck: ["Stuck", "bad"],
  compensating: ["Compensating", "warn"],
  running: ["Running", "good"],
  done: ["Done", "quiet"],
  undone: ["Undone", "quiet"],
  abandoned: ["Abandoned", "quiet"],
};
/** A run whose step keeps failing is still "running". */
export const toneOf = ({ state, retryAt }: Pick<Run, "state" | "retryAt">): Tone =>
  retryAt === null ? RUN_STATES[state][1] : "warn";

/** The most urgent first. The broker lists these without reading the ended runs. */
export const UNENDED: RunState[] = ["stuck", "compensating", "running"];

/** What a run does next, or does now. */
export interface Call {
  step: string;
  isUndo: boolean;
}

export interface InspectedRun {
  saga: string;
  run: Run;
  /** Undefined if only its end is left, which includes `onEnd`. */
  call: Call | undefined;
  isUnderWay: boolean;
  /** Why the last attempt at `call` has failed, or why this tab can't make one. */
  failure: string | undefined;
  /** When the timeout of its wait passes, in epoch milliseconds. */
  timesOutAt: number | undefined;
  /** It has not ended, and its pivot is done. */
  isPastPivot: boolean;
}

export const isSaga = (queues: readonly QueueInfo[], name: string | null): boolean =>
  queues.some((queue) => queue.isSaga && queue.name === name);

/** The first entry of a run's history with one of these outcomes. */
export const eventOf = ({ history }: Run, ...outcomes: RunEvent["outcome"][]): RunEvent | undefined =>
  history.find(({ outcome }) => outcomes.includes(outcome));

/** Such a step is not run again. */
export const mayBeApplied = ({ history }: Run, step: string): boolean =>
  history.some((event) => event.step === step && (event.outcome === "done" || event.outcome === "unanswered"));

function callOf(run: Run): Call | undefined {
  if (run.endedAt !== null || run.step === null || eventOf(run, "abandoned")) return undefined;
  return { step: run.step, isUndo: mayBeApplied(run, run.step) };
}

/** Whether a cancel or the deadline can still make it compensate. */
export const canTurn = ({ run, call, isPastPivot }: InspectedRun): boolean =>
  call !== undefined && !isPastPivot && !eventOf(run, "refused", "cancelled", "expired");

/** The steps of the rows of a type that a run's `history` leaves out. Those rows have no body, so no codec is needed. */
export async function stepsWith(
  { broker }: Monitor,
  { saga, id }: RunName,
  messageType: "Waiting" | "Pivoted",
): Promise<(string | undefined)[]> {
  return (await broker.select(saga, { key: id, messageType }).toArray()).map(({ headers }) => headers["Step"]);
}

/**
 * The steps that had an undo when the run was started. The row of its start has a digit for each step.
 * Undefined while the codec can't decode the input, which is that row's body.
 */
export async function stepsWithUndo({ broker }: Monitor, { saga, run }: InspectedRun): Promise<string[] | undefined> {
  if (isBrokerError(run.input)) return undefined;
  const start = await broker.select(saga, { key: run.id, messageType: "Started" }).first();
  return run.steps.filter((_, index) => start?.headers["Undos"]?.[index] === "1");
}

async function inspected(monitor: Monitor, saga: string, run: Run, lane?: Side): Promise<InspectedRun> {
  const call = callOf(run);
  const mayBePastPivot = call !== undefined && run.cause === null && eventOf(run, "done") !== undefined;
  // If this tab's release lacks the step, only `lastError` says so.
  const unrecorded = run.history.some(({ error }) => error === run.lastError) ? null : run.lastError;
  return {
    saga,
    run,
    call,
    isUnderWay: run.endedAt === null && lane?.isGroupLocked === true,
    failure: unrecorded ?? lane?.handling?.error,
    timesOutAt: lane?.timers.find(([name]) => name === "TimedOut")?.[1],
    isPastPivot: mayBePastPivot && (await stepsWith(monitor, { saga, id: run.id }, "Pivoted")).length > 0,
  };
}

async function* withLanes(monitor: Monitor, saga: string, runs: Run[]): AsyncGenerator<InspectedRun> {
  const handles = runs.map((run) => run.conversationHandle);
  const lanes = await conversationsOf(monitor.hook, handles);
  for (const [index, run] of runs.entries()) yield inspected(monitor, saga, run, lanes[index]?.sides[0]);
}

export async function findRun(monitor: Monitor, { saga, id }: RunName): Promise<InspectedRun | undefined> {
  const run = await monitor.hook.runs(saga).get(id);
  return run && (await withLanes(monitor, saga, [run]).next()).value;
}

/** Those that have not ended come first. The others follow, oldest first, and are read only as far as they are wanted. */
export async function* listRuns(monitor: Monitor, sagas: string[], wanted?: RunState): AsyncGenerator<InspectedRun> {
  for (const state of UNENDED.filter((each) => wanted === undefined || each === wanted)) {
    for (const saga of sagas) yield* withLanes(monitor, saga, await monitor.hook.runs(saga).list({ state }).toArray());
  }
  if (wanted !== undefined && UNENDED.includes(wanted)) return;
  for (const saga of sagas) {
    for await (const run of monitor.hook.runs(saga).list({ state: wanted })) {
      if (run.endedAt !== null) yield inspected(monitor, saga, run);
      // Its `onEnd` is not done yet.
      else if (run.state === "abandoned") yield* withLanes(monitor, saga, [run]);
    }
  }
}

function causeOf(run: Run): string {
  if (run.cause === "cancelled") return "it was cancelled.";
  const { step = null, error = null } = eventOf(run, run.cause ?? "refused") ?? {};
  if (run.cause === "refused") return `${quoted(step ?? "")} was refused: ${sentence(error ?? "")}`;
  return step === null ? "its deadline had passed." : `${quoted(step)} had no signal within its timeout.`;
}

/** A sentence that says what the run waits for, or how it has ended. */
export function waitOfRun(found: InspectedRun, monitor: Monitor): string {
  const { saga, run, call, isUnderWay, failure, timesOutAt } = found;
  if (run.state === "done") return "Every step is done.";
  if (run.state === "undone") return `It has compensated, because ${causeOf(run)}`;
  if (run.endedAt !== null) return sentence(run.lastError ?? "");
  const what = call === undefined ? "its end" : `${call.isUndo ? "the undo of " : ""}${quoted(call.step)}`;
  const error = sentence(failure ?? "");
  if (run.state === "stuck") return `It is stuck at ${what}: ${error}`;
  if (run.waitingFor !== null) {
    const limit = timesOutAt === undefined ? "" : `, and times out at ${clockTime(timesOutAt)}`;
    return `It waits for a signal to ${quoted(run.waitingFor)}${limit}.`;
  }
  const lastError = failure === undefined ? "" : ` Last error: ${error}`;
  if (isUnderWay) return `It waits for an attempt at ${what}, which is under way.${lastError}`;
  if (monitor.snapshot?.queues.some(({ name, isActivationEnabled }) => name === saga && !isActivationEnabled))
    return `It waits for the saga, which is paused, to be resumed in Queues.${lastError}`;
  if (!monitor.peers.isActivated(saga))
    return `It waits for a tab or worker: no open one reports that it works on ${quoted(saga)}.${lastError}`;
  if (canTurn(found) && run.retryAt !== null && run.deadline !== null && run.retryAt >= run.deadline)
    return `It waits for its deadline, which comes before the next retry of ${what}.${lastError}`;
  if (run.retryAt !== null) return `It waits for a retry of ${what} at ${clockTime(run.retryAt)}: ${error}`;
  return `It waits for a free reader to take ${what}.${lastError}`;
}
