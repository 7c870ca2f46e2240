/** What is inferred from the steps of a saga, and what is refused. */
import { openBroker, saga, watch } from "pocket-broker";
import type { Run, Saga, SagaStep, StepContext, Transaction, UndoContext } from "pocket-broker";
import { type Equal, is } from "./exact";
import { broker, type Shop } from "./shop";

interface Job {
  id: string;
}
interface Receipt {
  number: number;
}
type Untyped = ReturnType<typeof JSON.parse>;
type Results = { parts: string[]; charge: Receipt };
declare function post<Answer>(body: unknown, step?: StepContext): Promise<Answer>;
declare const job: Job;

// ── only the first input has a type ──

export const closing = await saga(broker, "closing", {
  steps: {
    parts: {
      run: (job: Job, step) => post<string[]>(job, step),
      undo: (_job, step) => {
        is<Equal<typeof _job, Job>>();
        return post({ of: step.runKey }, step);
      },
    },
    charge: {
      run: (job, step) => post<Receipt>(job.id, step),
      undo: (_job, step) => post(step.result?.number, step),
      timeout: 30_000,
    },
    report: {
      run(_job, step) {
        is<Equal<[typeof _job, typeof step.tx, typeof step.results.charge], [Job, Transaction<Shop>, Untyped]>>();
        // @ts-expect-error says Property 'chrage' does not exist
        step.results.chrage;
        return true;
      },
    },
  },
});
is<Equal<typeof closing, Saga<Job, { parts: string[]; charge: Receipt; report: boolean }>>>();
export const run = await closing.result(job.id);
is<Equal<[typeof run.input, typeof run.results.charge], [Job, Receipt | undefined]>>();
if (run.state === "done") is<Equal<typeof run.results.charge, Receipt>>();
closing satisfies Saga;
run satisfies Run;
await broker.transaction((tx) => closing.start(job.id, job, { tx, deadline: new Date() }));
watch(broker, (views) => closing.get(job.id, views));
watch(broker, (views) => closing.list({ state: "stuck" }, views).toArray());

// ── the steps see the result of a `run` whose parameters have types ──

export const annotated = await saga(await openBroker("untyped"), "closing", {
  steps: {
    charge: {
      run: (job: Job, step: StepContext) => post<Receipt>(job, step),
      undo: (_job, step) => is<Equal<typeof step.result, Receipt | undefined>>(),
    },
    parts: {
      run: (job, step) => {
        is<Equal<[typeof job, typeof step.results.charge], [Job, Receipt]>>();
        return step.tx.enqueue("anywhere", job);
      },
    },
  },
});
is<Equal<typeof annotated, Saga<Job, { charge: Receipt; parts: string }>>>();

// ── and every result, if the call names them ──

await saga<Job, Results>(broker, "closing", {
  steps: {
    parts: {
      run: (job, step) => post(job, step),
      undo: (_job, step) => is<Equal<typeof step.result, string[] | undefined>>(),
    },
    charge: { run: (_job, step) => ({ number: step.results.parts.length }) },
  },
});

// ── steps that are declared apart ──

const parts = { run: (job: Job) => [job.id], undo: (_job: Job, step: UndoContext<string[]>) => step.result?.length };
const charge: SagaStep<Job, Receipt> = { run: (job, step) => post(job, step), undo: (_, step) => step.result?.number };
const steps = { parts, charge };
export const apart = await saga(broker, "closing", { steps });
is<Equal<typeof apart, Saga<Job, Results>>>();
export const mixed = await saga(broker, "closing", {
  steps: { ...steps, report: { run: (job, step) => [job, step.results.charge] as const } },
});
is<Equal<typeof mixed, Saga<Job, { parts: string[]; charge: Receipt; report: readonly [Job, Receipt] }>>>();
const options = { steps, keep: 1 };
(await saga(broker, "closing", options)) satisfies Saga<Job, Results>;
export const loose = await saga(broker, "closing", { steps: { a: { run: (job: Job, _step) => JSON.parse(job.id) } } });
is<Equal<typeof loose, Saga<Job, { a: Untyped }>>>();
declare const listed: Record<string, SagaStep<Job>>;
(await saga(broker, "closing", { steps: listed })).start(1, job);

// ── mistakes ──

// @ts-expect-error says maxreaders is not an option of a saga
saga(broker, "closing", { steps, maxreaders: 2 });
// @ts-expect-error says 'compensate' does not exist
saga(broker, "closing", { steps: { parts: { run: (job: Job, step) => post(job, step), compensate() {} } } });
// @ts-expect-error says 'string' is not assignable to type 'number'
saga(broker, "closing", { steps: { parts: { run: (job: Job) => job, timeout: "30s" } } });
// @ts-expect-error says 'rum' does not exist
saga(broker, "closing", { steps: { parts: { rum: (job: Job) => job } } });
// @ts-expect-error says SagaStep<number
saga(broker, "closing", { steps: { parts, charge: { run: (id: number) => id } } });
// @ts-expect-error says '"male"' is not assignable to parameter of type '"jobs" | "mail"'
saga(broker, "closing", { steps: { mail: { run: (job: Job, step) => step.tx.enqueue("male", job) } } });
// @ts-expect-error says 'string' is not assignable to parameter of type 'Job'
closing.start(job.id, job.id);
// @ts-expect-error says 'timeout' does not exist
closing.start(job.id, job, { timeout: 1 });
// @ts-expect-error says Property 'chrage' does not exist
run.results.chrage;
// @ts-expect-error says '"failed"' is not assignable
closing.list({ state: "failed" });

const posting = await saga(broker, "posting", {
  steps: { post: { run: () => fetch("/"), undo: (_, step) => step.tx.progress({ loaded: 1 }) } },
});
(await posting.result(1)).results.post satisfies undefined;
