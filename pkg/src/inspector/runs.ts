// The runs of sagas, and what each waits for.
import type { QueueInfo, Run, RunState } from "../broker/index.js";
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
const UNENDED: RunState[] = ["stuck", "compensating", "running"];

/** What a run does next, or does now. */
export interface Call {
  step: string;
  isUndo: boolean;
}

export interface InspectedRun {
  saga: string;
  run: Run;
  call: Call | undefined;
  isUnderWay: boolean;
  /** Why the last attempt at `call` has failed, or why this tab can't make one. */
  failure: string | undefined;
}

export const isSaga = (queues: readonly QueueInfo[], name: string | null): boolean =>
  queues.some((queue) => queue.isSaga && queue.name === name);

/** A step that has an entry in the history is not run again. */
function callOf({ step, history, endedAt }: Run): Call | undefined {
  if (endedAt !== null || step === null) return undefined;
  return { step, isUndo: history.some((event) => event.step === step) };
}

function inspected(saga: string, run: Run, lane?: Side): InspectedRun {
  const isUnderWay = run.endedAt === null && lane?.isGroupLocked === true;
  // If this tab's release lacks the step, only `lastError` says so.
  const unrecorded = run.history.some(({ error }) => error === run.lastError) ? null : run.lastError;
  return { saga, run, call: callOf(run), isUnderWay, failure: unrecorded ?? lane?.handling?.error };
}

async function withLanes({ hook }: Monitor, saga: string, runs: Run[]): Promise<InspectedRun[]> {
  const handles = runs.map((run) => run.conversationHandle);
  const lanes = await conversationsOf(hook, handles);
  return runs.map((run, index) => inspected(saga, run, lanes[index]?.sides[0]));
}

export async function findRun(monitor: Monitor, { saga, id }: RunName): Promise<InspectedRun | undefined> {
  const run = await monitor.hook.runs(saga).get(id);
  return run && (await withLanes(monitor, saga, [run]))[0];
}

/** Those that have not ended come first. The others follow, oldest first, and are read only as far as they are wanted. */
export async function* listRuns(monitor: Monitor, sagas: string[], wanted?: RunState): AsyncGenerator<InspectedRun> {
  for (const state of UNENDED.filter((each) => wanted === undefined || each === wanted)) {
    for (const saga of sagas)
      yield* await withLanes(monitor, saga, await monitor.hook.runs(saga).list({ state }).toArray());
  }
  if (wanted !== undefined && UNENDED.includes(wanted)) return;
  for (const saga of sagas) {
    for await (const run of monitor.hook.runs(saga).list({ state: wanted }))
      if (run.endedAt !== null) yield inspected(saga, run);
  }
}

function causeOf({ cause, history }: Run): string {
  const refusal = history.find(({ outcome }) => outcome === "refused");
  if (cause === "refused") return `${quoted(refusal?.step ?? "")} was refused: ${sentence(refusal?.error ?? "")}`;
  return cause === "cancelled" ? "it was cancelled." : "its deadline had passed.";
}

/** A sentence that says what the run waits for, or how it has ended. */
export function waitOfRun({ saga, run, call, isUnderWay, failure }: InspectedRun, monitor: Monitor): string {
  if (run.state === "done") return "Every step is done.";
  if (run.state === "undone") return `It has compensated, because ${causeOf(run)}`;
  if (run.state === "abandoned") return sentence(run.lastError ?? "");
  const what = call === undefined ? "its end" : `${call.isUndo ? "the undo of " : ""}${quoted(call.step)}`;
  const error = sentence(failure ?? "");
  if (run.state === "stuck")
    return `It waits for a person to retry or abandon it, because ${what} was refused: ${error}`;
  const lastError = failure === undefined ? "" : ` Last error: ${error}`;
  if (isUnderWay) return `It waits for an attempt at ${what}, which is under way.${lastError}`;
  if (monitor.snapshot?.queues.some(({ name, isActivationEnabled }) => name === saga && !isActivationEnabled))
    return `It waits for the saga, which is paused, to be resumed in Queues.${lastError}`;
  if (!monitor.peers.isActivated(saga))
    return `It waits for a tab or worker: no open one works on ${quoted(saga)}.${lastError}`;
  if (run.state === "running" && run.retryAt !== null && run.deadline !== null && run.retryAt >= run.deadline)
    return `It waits for its deadline, which comes before the next retry of ${what}.${lastError}`;
  if (run.retryAt !== null) return `It waits for a retry of ${what} at ${clockTime(run.retryAt)}: ${error}`;
  return `It waits for a free reader to take ${what}.${lastError}`;
}
