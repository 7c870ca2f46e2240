// The steps of a saga: reading them, and calling the one that the engine names (src/saga/attempt.rs).
import type { Core } from "../../client/core.js";
import type { Transaction } from "../../types/broker.js";
import type { Run, WaitOptions, WaitStep } from "../../types/saga.js";
import type { HandlerResult } from "../../hooks/attempts.js";
import { anyValue, describe, flag, items, member, milliseconds, options, plain, text } from "../../../shared/check.js";
import { BrokerError, invalid } from "../../../shared/errors.js";
import { awaited, resultOf, throwIfFailed } from "../../../shared/failed-response.js";
import { MISSING_RESULT, type PlannedStep, type RawTask } from "../../wasm/generated.js";
import { timeLimit } from "../activation-settings.js";
import { resultOfThrown, thrown, UnrecoverableError } from "../handlers.js";
import { takeResult } from "../results.js";
import { runOf } from "./runs.js";

type StepFunction = (input: unknown, step: object) => unknown;
interface Step {
  planned: PlannedStep;
  /** That of a wait gives its `otherwise`. */
  run: StepFunction;
  undo?: StepFunction;
  timeout?: number;
}
export type Steps = ReadonlyMap<string, Step>;

/** The functions of a saga. */
interface Functions {
  name: string;
  steps: Steps;
  onEnd: StepFunction | undefined;
}

/** Holds the options of a wait. */
const WAIT = /* @__PURE__ */ Symbol("waitFor");

/**
 * A step of a saga whose result is the value of its `signal`. While a run waits there, it is "running", and costs nothing.
 * A pause is a wait with a `timeout` and `otherwise`.
 *
 * Any signal lets the run go on, even `false`. To refuse, cancel the run, or throw `UnrecoverableError` in the next step.
 *
 * Errors: `saga` checks the options. A function that awaits or returns a wait fails with InvalidArgument.
 * @typeParam T The signal's value. Default: the type of `otherwise`. Without that, the signal has no value.
 */
export function waitFor<T = void>(options?: WaitOptions<T>): WaitStep<T> {
  // biome-ignore lint/suspicious/noThenProperty: without it, `await waitFor()` would go on at once, as if the signal had come.
  return Object.defineProperty({ [WAIT]: options }, "then", { value: refuseAwait }) as unknown as WaitStep<T>;
}

function refuseAwait(): never {
  throw invalid("waitFor", "makes a step, which can't be awaited or returned. Write `steps: { approval: waitFor(…) }`");
}

export function stepFunction(value: unknown, argument: string): StepFunction {
  if (typeof value !== "function") throw invalid(argument, `must be a function, not ${describe(value)}`);
  return value as StepFunction;
}

const stepTimeout = (value: unknown, argument: string): number => timeLimit(value, argument) ?? Infinity;

const earlierNames = (value: unknown, argument: string): string[] =>
  Array.isArray(value)
    ? items(value, argument).map((name, index) => text(name, `${argument}[${index}]`))
    : [text(value, argument)];

export function readSteps(value: unknown, argument: string): Steps {
  const steps = new Map<string, Step>();
  for (const [name, given] of Object.entries(plain(value, argument))) {
    const path = member(argument, name);
    if (/^(0|[1-9]\d*)$/.test(text(name, path))) {
      throw invalid(path, "is named by a number, which JavaScript sorts before other keys. Name it by a word");
    }
    if (given === waitFor) throw invalid(path, "is the function `waitFor` itself. Call it: `waitFor()`");
    steps.set(name, Object.hasOwn(given ?? {}, WAIT) ? readWait(name, given, path) : readStep(name, given, path));
  }
  return steps;
}

function readStep(name: string, given: unknown, path: string): Step {
  const readers = { run: stepFunction, undo: stepFunction, timeout: stepTimeout, pivot: flag, was: earlierNames };
  const { pivot = false, was = [], ...step } = options(given, path, readers);
  const planned = { name, hasUndo: step.undo !== undefined, isPivot: pivot, was };
  return { ...step, planned, run: stepFunction(step.run, `${path}.run`) };
}

function readWait(name: string, step: unknown, path: string): Step {
  const given = (step as { [WAIT]: unknown })[WAIT];
  if (typeof given === "number")
    throw invalid(path, `needs its options in an object: \`waitFor({ timeout: ${given} })\``);
  if (typeof given === "string")
    throw invalid(path, "gives `waitFor` a name, but a wait is named by its key in `steps`. Write `waitFor()`");
  const misplaced = Object.keys(step as object).find((key) => key !== "was");
  if (misplaced !== undefined) {
    throw invalid(member(path, misplaced), "can't stand beside `waitFor(…)`. A wait has no function, and is no pivot");
  }
  const readers = { timeout: milliseconds, otherwise: anyValue, was: earlierNames };
  // As for any step, `was` may also stand beside it: `{ ...waitFor(), was }`.
  const {
    timeout,
    otherwise,
    was = [],
  } = { ...options(given, path, readers), ...options(step, path, { was: earlierNames }) };
  let result: unknown;
  try {
    result = structuredClone(otherwise);
  } catch {
    throw invalid(`${path}.otherwise`, `must be a value that can be stored, not ${describe(otherwise)}`);
  }
  const hasOtherwise = Object.hasOwn(given ?? {}, "otherwise");
  return { planned: { name, was, isWait: true, timeout, hasOtherwise }, run: () => result };
}

export async function takeStep(core: Core, saga: Functions, task: RawTask, tx: Transaction): Promise<HandlerResult> {
  let run: Run;
  try {
    run = await runOf(core, task.run);
    tx.signal.throwIfAborted();
  } catch (error) {
    return { ...resultOfThrown(core, error), applied: 0 };
  }
  const missed = guardResults(run, saga.steps, task);
  try {
    const result = await callStep(core, saga, task, run, tx);
    if (missed.error === undefined) return result;
  } catch (error) {
    if (missed.error === undefined) throw error;
  }
  return { kind: "unrecoverable", error: missed.error, reason: { kind: MISSING_RESULT } };
}

/**
 * Makes it an error to read the result of an earlier step that the run was started without. The getters are inherited, so
 * `Object.hasOwn` and `structuredClone` see only the results that exist.
 */
function guardResults({ id, results, state }: Run, steps: Steps, task: RawTask): { error?: BrokerError } {
  const missed: { error?: BrokerError } = {};
  const names = [...steps.keys()];
  // A run that is not done may lack any result, as its type says.
  const earlier = task.function !== "onEnd" ? names.slice(0, names.indexOf(task.step)) : state === "done" ? names : [];
  const missing = earlier.filter((name) => !Object.hasOwn(results, name));
  if (missing.length === 0) return missed;
  const guard = (name: string) => (): never => {
    const [reader, holder] = task.function === "onEnd" ? ["`onEnd`", "run"] : [`The step "${task.step}"`, "step"];
    const problem = `${reader} reads the result of "${name}", but another release has started the run "${id}" without that step.`;
    const advice = `Retry it in that release, or check \`Object.hasOwn(${holder}.results, "${name}")\` first. A renamed step needs \`was\`.`;
    missed.error ??= new BrokerError("InvalidState", `${problem} ${advice}`);
    throw missed.error;
  };
  const getters = Object.fromEntries(missing.map((name) => [name, { get: guard(name) }]));
  Object.setPrototypeOf(results, Object.defineProperties({}, getters));
  return missed;
}

async function callStep(core: Core, saga: Functions, task: RawTask, run: Run, tx: Transaction): Promise<HandlerResult> {
  if (task.function === "onEnd") {
    throwIfFailed(await awaited(await saga.onEnd?.(run, tx)));
    return { kind: "done" };
  }
  const { id, input, results } = run;
  const { step: name, attempt, isLast, isFinal, key, runKey } = task;
  // The engine names only functions that this release has.
  const step = saga.steps.get(name) as Required<Step>;
  const context = { id, results, idempotencyKey: key, attempt, signal: tx.signal, tx };
  if (task.function === "undo") {
    const result = Object.hasOwn(results, name) ? results[name] : undefined;
    throwIfFailed(await awaited(await step.undo(input, { ...context, result, runKey })));
    return { kind: "done" };
  }
  const result = await takeResult(core, resultOf(await awaited(await step.run(input, context))));
  if (!("error" in result)) return { kind: "done", result };
  const [type, cause, code] = thrown(result.error);
  const problem = `The result of the step "${name}" can't be stored. ${cause}`;
  const consequence = isLast ? "done without it" : `${isFinal ? "stuck" : "undone"}, because a later step may need it`;
  core.raw.warn("recovery", type, `${problem} The run "${id}" of the saga "${saga.name}" is ${consequence}.`, code);
  if (isLast) return { kind: "done" };
  return { kind: "unrecoverable", error: new UnrecoverableError(problem), applied: 1 };
}
