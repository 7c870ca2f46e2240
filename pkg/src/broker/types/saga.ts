import "./disposable.js";
import type { Broker, Transaction, Views } from "./broker.js";
import type { Definitions } from "./definitions.js";
import type { Rows } from "./messages.js";
import type { Key } from "./pending.js";
import type { Handle, Instant } from "./verbs.js";

// biome-ignore lint/suspicious/noExplicitAny: a result that TypeScript can't infer must be usable without a cast
type Untyped = any;
// biome-ignore lint/suspicious/noExplicitAny: `any` stands for no definitions, as in Broker
export type NoDefinitions = any;

/** What a step's `run` gets beside the input. */
export interface StepContext<Results = Record<string, Untyped>, D extends Definitions = NoDefinitions> {
  /** The run's id, as text. */
  readonly id: string;
  /**
   * The results of the steps that are done, by name. Those of later steps are absent, although the type lists them. If the run was started before a release
   * added an earlier step, reading that step's result makes the run "stuck". `Object.hasOwn(step.results, name)` tells such a run.
   */
  readonly results: Results;
  /** A UUID for the server. Every attempt at this call has the same one, and no other step, undo or run has it. */
  readonly idempotencyKey: string;
  /** 1 for the first attempt at this call. An attempt that a closing tab has cut off counts too. */
  readonly attempt: number;
  /** Aborts when the attempt is over without a commit, as when its `timeout` has passed, the run was abandoned or the broker has closed. */
  readonly signal: AbortSignal;
  /** What you do on it commits together with the step, and not at all if the step throws. */
  readonly tx: Transaction<D>;
}

/** What a step's `undo` gets beside the input. */
export interface UndoContext<Result = unknown, Results = Record<string, Untyped>, D extends Definitions = NoDefinitions>
  extends StepContext<Results, D> {
  /** What `run` resolved with. undefined if no answer came, or if it could not be stored: the server may have applied the step. */
  readonly result: Result | undefined;
  /** The `idempotencyKey` of `run`, by which a server finds what to undo. */
  readonly runKey: string;
}

/**
 * One step of a saga. If one of its functions throws `UnrecoverableError`, that is a refusal: throw it only if the call has had no effect.
 * After any other error, or a `Response` that is not ok, it is called again without limit.
 * The wait is up to a second at first, and doubles up to a minute, unless a `RetryLater` names one. Once it has failed for five runs
 * in a row, those runs take turns, until one succeeds.
 */
export interface SagaStep<Input = unknown, Result = unknown, Context = StepContext, Undo = UndoContext<Result>> {
  /**
   * Does the work. A refusal makes the run undo the earlier steps, and this one too if an earlier attempt had no answer. What it resolves with
   * is stored, as by `structuredClone`, and a `Response` as undefined. Any other result that can't be stored is a `critical-error`. After the last step the run is
   * done without it. After an earlier one the run undoes this step too, because the later steps may need the result. From the pivot on, it is "stuck" instead.
   */
  run: (input: Input, step: Context) => Result | PromiseLike<Result>;
  /** Takes the work back. A refusal makes the run "stuck". Default: there is nothing to take back. */
  undo?: ((input: Input, step: Undo) => unknown) | undefined;
  /**
   * Milliseconds after which `step.signal` aborts, and a call of `run` or `undo` counts as one without an answer. Each call of `step.tx.progress`
   * starts them again. Default: five minutes. Infinity is no limit.
   */
  timeout?: number | undefined;
  /**
   * The point of no return. Once this step is done, the run only goes forward: `cancel` resolves with false, the deadline no longer counts, and a later
   * refusal makes it "stuck". A cancel or the deadline during an attempt without an answer waits for the answer. At most one step has it, and neither that
   * step nor a later one has an `undo`. Default false.
   */
  pivot?: boolean | undefined;
  /** The step's name, or names, in earlier releases. A run with such a name takes this step in its place, with the same idempotency keys. */
  was?: string | readonly string[] | undefined;
}

/** Options of `waitFor`. */
export interface WaitOptions<T> {
  /**
   * Milliseconds from when the run reaches the step. Afterwards the result is `otherwise`. Without that, the run compensates as "expired", or is "stuck"
   * if its pivot is done. Default: it waits until its deadline, or for ever.
   */
  timeout?: number | undefined;
  /** The result if `timeout` passes without a signal. It counts even if it is undefined. */
  otherwise?: T;
  /** As in {@link SagaStep}. */
  was?: string | readonly string[] | undefined;
}

/** A step that waits for a signal with a value of type `T`. `waitFor` makes one. Leave out `Mark`, by which `saga` finds the waits. */
export interface WaitStep<T = unknown, Mark = true> {
  /** For TypeScript only; absent at run time. */
  readonly "~wait": [value: T, mark: Mark];
  /** As in {@link SagaStep}. */
  was?: string | readonly string[] | undefined;
}

/** What is stored of a step's result. */
type Stored<Result> = Result extends Response | readonly [Response, ...Response[]] ? undefined : Result;
type StoredResults<Results> = { [Name in keyof Results]: Stored<Results[Name]> };

/** What the steps may resolve with, if these results are to be stored. */
export type Storing<Results> = {
  [Name in keyof Results]: Results[Name] | (undefined extends Results[Name] ? Response : never);
};

/** The result of the step `Name`, if TypeScript has inferred it. */
type ResultIn<Known, Name> = Name extends keyof Known
  ? unknown extends Known[Name]
    ? Untyped
    : Stored<Known[Name]>
  : Untyped;

/**
 * The results as the steps see them. TypeScript fixes a type parameter as soon as a function's parameter needs it, which is before it has read
 * what that function returns. So the steps get this early copy, in a type parameter of its own, and `Results` stays open until the last step.
 */
export type KnownResults<Results> = { [Name in keyof Results]: ResultIn<Results, Name> };

/** The run as `onEnd` sees it: another early copy, so that `onEnd` fixes neither `Input` nor `Results`. */
export type KnownRun<Input, Results> = EndedRun<unknown extends Input ? Untyped : Input, KnownResults<Results>>;

/**
 * The steps by name. Through `keyof Results`, TypeScript infers only `Results`. Through `keyof Marks`, it infers `true` for each wait. Through `Names`,
 * it infers `Input` too. An intersection of mapped types would leave the functions' parameters untyped in TypeScript 5.4.
 */
export type InferredSteps<
  Input,
  Results extends Record<Names | keyof Marks, unknown>,
  D extends Definitions,
  Names extends PropertyKey,
  Known,
  Marks,
> = {
  [Name in keyof Results | keyof Marks | Names]:
    | SagaStep<
        Input,
        Results[Name],
        NoInfer<StepContext<Known, D>>,
        NoInfer<UndoContext<ResultIn<Known, Name>, Known, D>>
      >
    | WaitStep<Results[Name], Name extends keyof Marks ? Marks[Name] : true>;
};

/** The names of the steps for which {@link InferredSteps} has inferred `true`. */
type Marked<Marks> = keyof { [Name in keyof Marks as Marks[Name] extends true ? Name : never]: Name };
/** The names of the steps that wait. Without any, it is the default `string`, so that the saga is a plain `Saga<Input, Results>`. */
export type WaitsIn<Marks> = [Marked<Marks>] extends [never] ? string : `${Marked<Marks> & string}`;

/** A wait's result is whatever `signal` accepts. So a declared type counts, even if that of `otherwise` is narrower. */
export type WithSignals<Results, Declared, Marks> = unknown extends Declared
  ? Results
  : { [Name in keyof Results]: Name extends Marked<Marks> & keyof Declared ? Declared[Name] : Results[Name] };

/** The definitions of a broker. Definitions stay as they are. */
export type DefinitionsOf<Source> = Source extends Broker<infer D> ? D : Extract<Source, Definitions>;

/** Options of `saga`. `Ended` is the run that `onEnd` gets. */
export interface SagaOptions<
  Steps = Record<string, SagaStep | WaitStep>,
  Ended = EndedRun,
  D extends Definitions = NoDefinitions,
> {
  /** Each a {@link SagaStep} or a `waitFor`, in the order in which they run. A name has 1 to 128 characters, and is not a whole number. */
  steps: Steps;
  /**
   * Called for each run that ends, in any state. It is retried like a step, and what it does on `tx` commits once. A run is "done" or "undone" only after
   * it, and `result` waits for it. If it throws `UnrecoverableError`, or reads a result that a "done" run of another release lacks, the run is "stuck". Write it after `steps`: before them, TypeScript has not
   * yet inferred all of the run's input and results, and makes the rest `any`.
   */
  onEnd?: ((run: Ended, tx: Transaction<D>) => unknown) | undefined;
  /** For how many milliseconds an ended run is remembered, so that its id can't start another. Default: 30 days. */
  keep?: number | undefined;
  /** How many runs this tab works on at once. Default 16. */
  maxReaders?: number | undefined;
}

/** Refuses an unknown option in a sentence. The compiler's own message would print the types of all steps. */
export type OnlyOptions<Given extends string> = {
  [Name in Given]?: Name extends keyof SagaOptions ? unknown : `${Name} is not an option of a saga`;
};

/**
 * The last three are final. A run that waits for a signal is "running". A "stuck" one can go neither forward nor back, and its `lastError` says why.
 * It waits for `retry` or `abandon`, or for a tab that has the function which it lacks.
 */
export type RunState = "running" | "compensating" | "stuck" | "done" | "undone" | "abandoned";

/** An entry of a run's history. */
export interface RunEvent {
  /**
   * | Outcome | Meaning |
   * |---|---|
   * | `"done"`, `"refused"` | The step's `run` has succeeded, or has thrown `UnrecoverableError` |
   * | `"unanswered"` | An attempt at the step's `run` may have taken effect, so the step is undone too |
   * | `"undone"` | The step's `undo` has succeeded |
   * | `"signalled"`, `"timedout"` | A step that waits has got its signal, maybe early, or has had none within its `timeout` |
   * | `"expired"` | The deadline has passed, or the `timeout` of a wait without `otherwise` |
   * | `"cancelled"`, `"abandoned"` | `cancel` or `abandon` was called |
   */
  outcome:
    | "done"
    | "refused"
    | "unanswered"
    | "undone"
    | "signalled"
    | "timedout"
    | "cancelled"
    | "expired"
    | "abandoned";
  /** Null if the entry concerns no step. */
  step: string | null;
  /** When it was committed. */
  at: Date;
  /** Null for "done", "undone", "signalled" and "timedout". */
  error: string | null;
}

/** A run of a saga. Once it is "done", it has the result of every step. The type parameters are those of {@link Saga}. */
export type Run<Input = unknown, Results = Record<string, unknown>, Waits extends string = string> = {
  /** As text. */
  id: string;
  /** What it was started with. */
  input: Input;
  /** The names of the steps that it was started with. */
  steps: string[];
  /** The step that it runs or undoes, or at which it was abandoned. Otherwise null. After `cancel`, an attempt that is under way comes first. */
  step: string | null;
  /** The step whose signal it waits for now, or null. */
  waitingFor: Waits | null;
  /** For people: why the last attempt at `step` has failed, or else why the run compensates or has not become "done". */
  lastError: string | null;
  /** For code: why it has begun to compensate. Null if it has not. */
  cause: "refused" | "cancelled" | "expired" | null;
  /** When `step` is tried again at the latest, while the run waits for that. */
  retryAt: Date | null;
  /** When `start` was committed. */
  startedAt: Date;
  /** Null until it has ended, and its `onEnd` is done. */
  endedAt: Date | null;
  /** As given to `start`. */
  deadline: Date | null;
  /** What has happened between its start and its end, oldest first. Failed attempts that were repeated leave no entry. */
  history: RunEvent[];
  /** That of the conversation which retains its history. */
  conversationHandle: Handle;
} & (
  | {
      /** Where it stands. */
      state: "done";
      /** What each step's `run` resolved with. */
      results: StoredResults<Results>;
    }
  | {
      /** Where it stands. */
      state: Exclude<RunState, "done">;
      /** Those of the steps that were done, even if they are undone since. */
      results: Partial<StoredResults<Results>>;
    }
);

/** The arguments of `signal` after the step, whose result is `T`. */
type ValueAndOptions<T, Options> = undefined extends T
  ? [value?: T, options?: Options | undefined]
  : [value: T, options?: Options | undefined];

/** A run as `onEnd` gets it. */
export type EndedRun<Input = unknown, Results = Record<string, unknown>> = Run<Input, Results, never> & {
  /** How it has ended. */
  state: "done" | "undone" | "abandoned";
  /** When it has ended. */
  endedAt: Date;
};

/** The runs of a saga, whichever tab works on them. An id is a string or a number, of at most 1 024 characters. The type parameters are those of {@link Saga}. */
export interface SagaRuns<Input = unknown, Results = Record<string, unknown>, Waits extends string = string> {
  /** The saga's name, which is also that of its queue. */
  readonly name: string;
  /** The run with this id, or undefined. In a `watch`, pass its `views`, and in a transaction `tx`. */
  get(id: Key, views?: Views): Promise<Run<Input, Results, Waits> | undefined>;
  /**
   * The runs, oldest first. In a `watch`, pass its `views`, and in a transaction `tx`.
   *
   * It reads the large inputs and results only of the runs that it returns, and `first()` returns one. To find them, it examines other runs:
   *
   * | Filter | Examines | A `watch` reads again when |
   * |---|---|---|
   * | `waitingFor` | The runs that wait at that step | A run begins or ends a wait, or is stuck |
   * | `"stuck"` | One small record of each run that is stuck or waits for a retry | A stuck run changes |
   * | `"compensating"` | The runs that have not ended and wait for no signal | A run changes that has failed, compensates or has a timer |
   * | `"undone"`, `"abandoned"` | All runs, oldest first | The same |
   * | `"running"` | The runs that have not ended | Any run changes |
   * | `"done"`, or none | All runs, oldest first | Any run changes |
   */
  list<Step extends keyof Results & Waits>(
    filter?: {
      /** Only the runs in this state. With "running", "compensating" or "stuck", no ended run is read. Default: all. */
      state?: RunState | undefined;
      /** Only the runs that wait for a signal to this step. No other run is read. */
      waitingFor?: Step | undefined;
    },
    views?: Views,
  ): Rows<Run<Input, Results, Waits>>;
  /**
   * Gives a step that waits its result, in any tab and at any time. A signal that comes early is kept. Resolves with true once the value is stored.
   * Resolves with false, and changes nothing, if the step has had a signal or its timeout, or if the run compensates or has ended.
   *
   * Errors: ConversationNotFound if the id has no run; InvalidArgument if the run has no such step that waits; NotCloneable, MessageTooLarge; storage
   * errors. If the step takes no signal any more when `tx` commits, that commit fails with Conflict.
   */
  signal<Step extends keyof Results & Waits>(
    id: Key,
    step: Step,
    ...rest: ValueAndOptions<
      Results[Step],
      {
        /** The value is stored when this transaction commits. */
        tx?: Transaction | undefined;
      }
    >
  ): Promise<boolean>;
  /**
   * Makes a run compensate, after the attempt that is under way, which is aborted 30 s later. Resolves with false if the run compensates already, is past
   * its pivot, has ended or is unknown. If an attempt at the pivot has had no answer yet, it resolves with true, and the run still goes on if the pivot succeeds.
   */
  cancel(id: Key): Promise<boolean>;
  /** Ends a run's wait for its next attempt, or tries a stuck call again. During an attempt, it ends the wait that follows that. Otherwise resolves with false. */
  retry(id: Key): Promise<boolean>;
  /**
   * Ends a run where it stands, and aborts the attempt that is under way. Resolves with false if it has ended or is unknown.
   * It also gives up an `onEnd` that has failed, but that of an abandoned run only once it is stuck.
   */
  abandon(id: Key): Promise<boolean>;
}

/**
 * A saga that this tab works on.
 * @typeParam Results Each step's result by the step's name. That of a wait is the value of its signal.
 * @typeParam Waits The names of the steps that wait. Without it, `signal` and `list` accept the name of any step.
 */
export interface Saga<Input = unknown, Results = Record<string, unknown>, Waits extends string = string>
  extends SagaRuns<Input, Results, Waits>,
    AsyncDisposable {
  /**
   * Stores a run. Resolves with false, and changes nothing, if the id has one with the same input.
   *
   * Errors: InvalidArgument, also if the id has a run with other input; NotCloneable, MessageTooLarge; storage errors. If another tab starts the id without a transaction before `tx`
   * commits, that commit fails with Conflict.
   */
  start(
    id: Key,
    input: Input,
    options?: {
      /** If the run is not done by then, it compensates, as after `cancel`. Undos have no deadline, and nor has a run after its pivot. Default: none. */
      deadline?: Instant | undefined;
      /** The run is stored when this transaction commits. */
      tx?: Transaction | undefined;
    },
  ): Promise<boolean>;
  /**
   * Resolves with the run once it has ended, after its `onEnd`, or is stuck.
   *
   * Errors: ConversationNotFound if the id has no run; Timeout; Closed.
   */
  result(
    id: Key,
    options?: {
      /** An abort ends the wait with the signal's reason. The run goes on. */
      signal?: AbortSignal;
      /** After so many milliseconds, the wait ends with Timeout. The run goes on. Default: no limit. */
      timeout?: number;
    },
  ): Promise<Run<Input, Results, Waits>>;
  /** This tab takes no more steps. Resolves when those that are under way have settled. The other calls keep working. */
  stop(): Promise<void>;
}
