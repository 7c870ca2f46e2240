// The steps of a saga: reading them, and calling the one that the engine names (src/saga/attempt.rs).
import type { Core } from "../../client/core.js";
import type { Transaction } from "../../types/broker.js";
import type { Run } from "../../types/saga.js";
import type { HandlerResult } from "../../hooks/attempts.js";
import { describe, member, options, plain, text } from "../../../shared/check.js";
import { invalid } from "../../../shared/errors.js";
import { awaited, resultOf, throwIfFailed } from "../../../shared/failed-response.js";
import type { RawTask } from "../../wasm/generated.js";
import { timeLimit } from "../activation-settings.js";
import { resultOfThrown, thrown, UnrecoverableError } from "../handlers.js";
import { takeResult } from "../results.js";
import { runOf } from "./runs.js";

type StepFunction = (input: unknown, step: object) => unknown;
interface Step {
  run: StepFunction;
  undo?: StepFunction;
  timeout?: number;
}
export type Steps = ReadonlyMap<string, Step>;

function stepFunction(value: unknown, argument: string): StepFunction {
  if (typeof value !== "function") throw invalid(argument, `must be a function, not ${describe(value)}`);
  return value as StepFunction;
}

const stepTimeout = (value: unknown, argument: string): number => timeLimit(value, argument) ?? Infinity;

export function readSteps(value: unknown, argument: string): Steps {
  const steps = new Map<string, Step>();
  for (const [name, given] of Object.entries(plain(value, argument))) {
    const path = member(argument, name);
    if (/^(0|[1-9]\d*)$/.test(text(name, path))) {
      throw invalid(path, "is named by a number, which JavaScript sorts before other keys. Name it by a word");
    }
    const step = options(given, path, { run: stepFunction, undo: stepFunction, timeout: stepTimeout });
    steps.set(name, { ...step, run: stepFunction(step.run, `${path}.run`) });
  }
  return steps;
}

export async function takeStep(
  core: Core,
  saga: string,
  steps: Steps,
  task: RawTask,
  tx: Transaction,
): Promise<HandlerResult> {
  let run: Run;
  try {
    run = await runOf(core, task.run);
    tx.signal.throwIfAborted();
  } catch (error) {
    return { ...resultOfThrown(core, error), applied: 0 };
  }
  const { id, input, results } = run;
  const { step: name, isUndo, isLast, key, runKey } = task;
  // The engine names only functions that this release has.
  const step = steps.get(name) as Required<Step>;
  const context = { id, results, idempotencyKey: key, signal: tx.signal, tx };
  if (isUndo) {
    const result = Object.hasOwn(results, name) ? results[name] : undefined;
    throwIfFailed(await awaited(await step.undo(input, { ...context, result, runKey })));
    return { kind: "done" };
  }
  const result = await takeResult(core, resultOf(await awaited(await step.run(input, context))));
  if (!("error" in result)) return { kind: "done", result };
  const [type, cause, code] = thrown(result.error);
  const problem = `The result of the step "${name}" can't be stored. ${cause}`;
  const consequence = isLast ? "is done without it" : "is undone, because a later step may need it";
  core.raw.warn("recovery", type, `${problem} The run "${id}" of the saga "${saga}" ${consequence}.`, code);
  if (isLast) return { kind: "done" };
  return { kind: "unrecoverable", error: new UnrecoverableError(problem), applied: 1 };
}
