// `saga`. The engine decides what each run does next (src/saga), and steps.ts calls the application.
import { type Core, openRaw, rethrowOf } from "../../client/core.js";
import type { Broker } from "../../types/broker.js";
import type { Definitions } from "../../types/definitions.js";
import type { Key } from "../../types/pending.js";
import type {
  DefinitionsOf,
  InferredSteps,
  KnownResults,
  KnownRun,
  NoDefinitions,
  OnlyOptions,
  Run,
  Saga,
  SagaOptions,
  Storing,
  WaitsIn,
  WithSignals,
} from "../../types/saga.js";
import { bindMembers } from "../../util/bind.js";
import { describe, instant, options, positiveMilliseconds, text } from "../../../shared/check.js";
import { asyncDispose } from "../../../shared/symbols.js";
import { invalid, isBrokerError, reading } from "../../../shared/errors.js";
import { report } from "../../../shared/unheard.js";
import type { Plan, RawTask } from "../../wasm/generated.js";
import { OWNER, type Owner, type ReaderPool, startPool } from "../activation.js";
import { readers } from "../activation-settings.js";
import type { Work } from "../handlers.js";
import { ResultWaits } from "./results.js";
import { Runs, runId, verbsFor } from "./runs.js";
import { readSteps, stepFunction, takeStep } from "./steps.js";

/**
 * Defines a saga, and starts working on its runs in this tab. A run takes the steps in order. If one is refused, the run is cancelled or its deadline
 * passes, it undoes those that may have taken effect, last first. Call this in every tab, at every start of the app.
 *
 * A run keeps the list of steps that it was started with. If this release lacks the next one, it leaves the run to a tab that has it.
 * Without such a tab, the run is "stuck" until one opens.
 *
 * The types of the input and the results are inferred. Inside the steps, a result is `any` if its `run` has a parameter without a type.
 * To type those too, give the variable a type: the input, each step's result, and the names of the steps that wait.
 *
 * ```ts
 * const checkout: Saga<Bill, { hold: Hold; tip: number }, "tip"> = await saga(broker, "checkout", { steps });
 * ```
 *
 * Type arguments turn all inference off. In `saga<Input, Results>(…)`, `tx` is untyped unless you add a third: `typeof broker`, or the type of its
 * definitions. Either way, `signal` then accepts the name of any step.
 *
 * Errors: InvalidArgument; DefinitionConflict if an ordinary queue has the name; storage errors.
 */
export function saga<
  Input,
  Results extends Storing<Declared> & Record<Names | keyof Marks, unknown>,
  Source extends Broker | Definitions = NoDefinitions,
  // The rest is only ever inferred.
  D extends Definitions = DefinitionsOf<Source>,
  Names extends PropertyKey = never,
  Marks = unknown,
  // The results in the type that the caller expects. The conditional return type exists only to infer them.
  Declared = unknown,
  Known = KnownResults<WithSignals<Results, Declared, Marks>>,
  Ended = KnownRun<Input, WithSignals<Results, Declared, Marks>>,
  Given extends string = never,
>(
  // The second is for a `Source` that is itself a type parameter, whose `DefinitionsOf` TypeScript can't resolve.
  broker: Broker<D> | NoInfer<Broker<Source & Definitions>>,
  name: string,
  options: SagaOptions<InferredSteps<Input, Results, D, Names, Known, Marks>, NoInfer<Ended>, NoInfer<D>> &
    OnlyOptions<Given>,
): Promise<Saga<Input, [Declared] extends [never] ? Declared : Results, WaitsIn<Marks>>>;
export async function saga(broker: Broker, name: string, given: unknown): Promise<Saga> {
  const owner = reading(() => (broker as { [OWNER]?: Owner } | undefined)?.[OWNER]);
  if (owner === undefined) throw invalid("broker", `must be what openBroker resolves with, not ${describe(broker)}`);
  const { core } = owner;
  const { steps, onEnd, keep, maxReaders } = reading(() => {
    text(name, "name");
    return options(given, "options", {
      steps: readSteps,
      onEnd: stepFunction,
      keep: positiveMilliseconds,
      maxReaders: readers,
    });
  });
  if (steps === undefined) throw invalid("steps", "is missing: pass { steps: { name: { run, undo } } }");
  const plan = { steps: [...steps.values()].map(({ planned }) => planned), hasOnEnd: onEnd !== undefined, keep };
  await openRaw(core).defineSaga(name, plan).catch(rethrowOf(core));
  const work: Work = {
    isReplay: false,
    plan,
    timeoutOf: (task) => (task.function === "onEnd" ? undefined : steps.get(task.step)?.timeout),
    run: (_messages, tx, _attempt, _results, task) => takeStep(core, { name, steps, onEnd }, task as RawTask, tx),
  };
  return new RunningSaga(core, broker, name, plan, startPool(owner, name, work, { maxReaders }, false));
}

class RunningSaga extends Runs implements Saga {
  readonly #core: Core;
  readonly #broker: Broker;
  readonly #plan: Plan;
  readonly #pool: ReaderPool;
  readonly #results: ResultWaits;

  constructor(core: Core, broker: Broker, name: string, plan: Plan, pool: ReaderPool) {
    super(core, broker, name, plan);
    this.#core = core;
    this.#broker = broker;
    this.#plan = plan;
    this.#pool = pool;
    this.#results = new ResultWaits(core, broker, this);
    // A saga has no `done` to catch, and the broker has an event for its close.
    pool.done.catch((error: unknown) => {
      if (!isBrokerError(error, "Closed")) report(`The saga "${name}" has stopped`, error, "Call `saga` again.");
    });
    bindMembers(this);
  }

  async start(id: Key, input: unknown, given?: unknown): Promise<boolean> {
    const { deadline, tx = this.#broker } = reading(() =>
      options(given, "options", { deadline: instant, tx: (tx) => tx }),
    );
    const action = { ...this.#plan, deadline, action: "start" } as const;
    return verbsFor(this.#core, tx).changeRun(this.name, runId(id), input, action);
  }

  result(id: Key, options?: unknown): Promise<Run> {
    return this.#results.wait(id, options);
  }

  stop(): Promise<void> {
    return this.#pool.stop();
  }

  [asyncDispose](): Promise<void> {
    return this.stop();
  }
}
