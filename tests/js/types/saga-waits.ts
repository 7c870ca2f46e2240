/** What is inferred from the waits and the `onEnd` of a saga, and what is refused. */
import { saga, waitFor } from "pocket-broker";
import type {
  Broker,
  Definitions,
  Run,
  Saga,
  SagaOptions,
  SagaRuns,
  StepContext,
  Transaction,
  WaitStep,
} from "pocket-broker";
import { type Equal, is } from "./exact";
import { broker, type Shop } from "./shop";

interface Bill {
  id: string;
  cents: number;
}
interface Receipt {
  number: number;
}
type Untyped = ReturnType<typeof JSON.parse>;
type Results = { hold: string; tip: number; capture: Receipt };
type Typed = [Bill, Results, Transaction<Shop>];
declare function post<Answer>(path: string, body: unknown, step: StepContext): Promise<Answer>;
declare const bill: Bill;

// ── inference alone ──

export const checkout = await saga(broker, "checkout", {
  steps: {
    hold: {
      run: (bill: Bill, step) => post<string>("hold", bill, step),
      undo: (_, step) => post("release", { undoes: step.runKey }, step),
    },
    tip: waitFor<number>({ timeout: 600_000, otherwise: 0 }),
    capture: {
      run(bill, step) {
        is<Equal<[typeof step.results.tip, typeof step.attempt], [number, number]>>();
        return post<Receipt>("capture", { cents: bill.cents + step.results.tip }, step);
      },
      pivot: true,
    },
  },
  onEnd(run, tx) {
    is<Equal<[typeof run.input, typeof tx], [Bill, Transaction<Shop>]>>();
    is<Equal<[typeof run.state, typeof run.endedAt], ["done" | "undone" | "abandoned", Date]>>();
    is<Equal<typeof run.results.capture, Receipt | undefined>>();
    if (run.state === "done") is<Equal<typeof run.results.capture, Receipt>>();
    return tx.enqueue("jobs", { id: run.id, state: run.state });
  },
});
is<Equal<typeof checkout, Saga<Bill, Results, "tip">>>();
checkout satisfies Saga;
checkout satisfies SagaRuns;
checkout satisfies Saga<Bill>;
checkout satisfies Saga<Bill, Results>;
checkout satisfies SagaRuns<Bill, Results>;
checkout satisfies Saga<Bill, Pick<Results, "capture">>;

await checkout.signal(bill.id, "tip", 200);
await broker.transaction((tx) => checkout.signal(bill.id, "tip", 200, { tx }));
export const [run] = await checkout.list({ waitingFor: "tip" }).toArray();
is<Equal<NonNullable<typeof run>["waitingFor"], "tip" | null>>();
run satisfies Run | undefined;
run satisfies Run<Bill, Results> | undefined;

// ── `onEnd` before the steps ──

export const early = await saga(broker, "checkout", {
  onEnd(run, tx) {
    is<Equal<[typeof run.input, typeof run.results.capture, typeof tx], [Untyped, Untyped, Transaction<Shop>]>>();
    is<Equal<typeof run.results.tip, number | undefined>>();
    return tx.enqueue("jobs", run.id);
  },
  steps: {
    hold: { run: (bill: Bill, step) => post<string>("hold", bill, step) },
    tip: waitFor<number>(),
    capture: { run: (bill, step) => post<Receipt>("capture", bill.cents + step.results.tip, step) },
  },
});
is<Equal<typeof early, typeof checkout>>();
export const withoutWaits = await saga(broker, "checkout", {
  onEnd: (run) => run.results.hold,
  steps: { hold: { run: (bill: Bill, step) => post<string>("hold", bill, step) } },
  keep: 1,
});
is<Equal<typeof withoutWaits, Saga<Bill, { hold: string }>>>();

// ── functions and steps that are declared apart ──

const hold = { run: (bill: Bill) => bill.id };
const tip: WaitStep<number> = waitFor();
const steps = { hold, tip, capture: { run: (bill: Bill): Receipt => ({ number: bill.cents }) } };
export const apart = await saga(broker, "checkout", { onEnd: (_run: Run, _tx: Transaction) => {}, steps });
is<Equal<typeof apart, typeof checkout>>();
export const spread = await saga(broker, "checkout", { steps: { ...steps }, onEnd: (run) => run.input.cents });
is<Equal<typeof spread, typeof checkout>>();
({ steps: { tip }, onEnd: (run) => run.endedAt.getTime() }) satisfies SagaOptions;

// ── kinds of waits ──

export const waits = await saga(broker, "waits", {
  steps: {
    plain: waitFor(),
    pause: waitFor({ timeout: 1, otherwise: undefined }),
    count: waitFor({ timeout: 1, otherwise: 0 }),
    agreed: waitFor({ timeout: 1, otherwise: false }),
    choice: waitFor<"card" | "cash" | null>({ timeout: 1, otherwise: null, was: ["old", "older"] }),
    renamed: { ...waitFor<number>(), was: "former" },
    last: { run: (_bill: Bill, step) => step.results.count + step.results.renamed },
  },
});
const waited = await waits.result(1);
if (waited.state === "done") {
  const { pause, count, agreed, choice, last } = waited.results;
  is<Equal<[typeof pause, typeof count, typeof agreed, typeof last], [undefined, number, boolean, number]>>();
  is<Equal<typeof choice, "card" | "cash" | null>>();
}
is<Equal<typeof waited.waitingFor, "plain" | "pause" | "count" | "agreed" | "choice" | "renamed" | null>>();
waits satisfies Saga;
await waits.signal(1, "plain");
await waits.signal(1, "pause");
await waits.signal(1, "choice", "card");
await broker.transaction((tx) => waits.signal(1, "plain", undefined, { tx }));

// ── without type arguments, as in the inspector ──

declare const runs: SagaRuns;
declare const [name, value]: [string, unknown];
await runs.signal(1, name, value);
await runs.signal(1, name);
runs.list({ waitingFor: name });

// ── the variable's type gives every result ──

export const declared: Saga<Bill, Results, "tip"> = await saga(broker, "checkout", {
  onEnd(run, tx) {
    if (run.state === "done") is<Equal<[typeof run.input, typeof run.results, typeof tx], Typed>>();
    return [run, tx];
  },
  steps: {
    hold: {
      run: (bill, step) => post("hold", bill, step),
      undo: (_, step) => is<Equal<typeof step.result, string | undefined>>(),
    },
    tip: waitFor({ timeout: 1, otherwise: 0 }),
    capture: {
      run(bill, step) {
        is<Equal<[typeof bill, typeof step.results, typeof step.tx], Typed>>();
        return post("capture", bill, step);
      },
    },
  },
});

// Without the names of the waits, `signal` takes that of any step.
const unnamed: Saga<Bill, Results> = await saga(broker, "checkout", { steps: { ...steps, tip: waitFor() } });
await unnamed.signal(1, "tip", 200);

// A type that names fewer results leaves the others to inference.
export const plain: Saga = await saga(broker, "checkout", {
  steps: { a: { run: (bill: Bill, _step) => bill }, b: { run: (bill, step) => step.results.a.cents + bill.cents } },
});
export const fewer: Saga<Bill, { b: number }> = await saga(broker, "checkout", {
  steps: { a: { run: (bill, _step) => bill }, b: { run: (bill, step) => step.results.a.cents + bill.cents } },
});

// The declared type of a signal counts, although that of `otherwise` is narrower.
export const wider: Saga<Bill, { tip: number | null }, "tip"> = await saga(broker, "checkout", {
  steps: {
    tip: waitFor({ timeout: 1, otherwise: null }),
    capture: { run: (_bill, _step) => is<Equal<typeof _step.results.tip, number | null>>() },
  },
  onEnd: (_run) => is<Equal<typeof _run.results.tip, number | null | undefined>>(),
});

// A `Response` is stored as undefined.
export const posting: Saga<Bill, { post: undefined }> = await saga(broker, "posting", {
  steps: { post: { run: () => fetch("/") } },
});

// ── so do type arguments, with the broker or its definitions as the third ──

export const explicit = await saga<Bill, Results, typeof broker>(broker, "checkout", {
  steps: {
    hold,
    tip: waitFor(),
    capture: {
      run(bill, step) {
        is<Equal<[typeof bill, typeof step.results, typeof step.tx], Typed>>();
        return post("capture", bill, step);
      },
    },
  },
  onEnd(run, tx) {
    if (run.state === "done") is<Equal<[typeof run.input, typeof run.results, typeof tx], Typed>>();
    return [run, tx];
  },
});
is<Equal<typeof explicit, Saga<Bill, Results>>>();
await saga<Bill, Results, Shop>(broker, "checkout", {
  steps,
  onEnd: (_run, _tx) => is<Equal<typeof _tx, Transaction<Shop>>>(),
});
await saga<Bill, Results>(broker, "checkout", { steps, onEnd: (_run, _tx) => is<Equal<typeof _tx, Transaction>>() });

export const inferring = <D extends Definitions>(broker: Broker<D>) => saga(broker, "checkout", { steps });
export const passing = <D extends Definitions>(broker: Broker<D>) =>
  saga<Bill, Results, D>(broker, "checkout", { steps });

// ── mistakes ──

// @ts-expect-error says '"hold"' is not assignable to parameter of type '"tip"'
checkout.signal(1, "hold", "text");
// @ts-expect-error says '"tpi"' is not assignable to parameter of type '"tip"'
checkout.signal(1, "tpi", 200);
// @ts-expect-error says 'string' is not assignable to parameter of type 'number'
checkout.signal(1, "tip", "200");
// @ts-expect-error says Expected 3-4 arguments
checkout.signal(1, "tip");
// @ts-expect-error says 'number' is not assignable to parameter of type 'void
waits.signal(1, "plain", 200);
// @ts-expect-error says '"cuont"' is not assignable
waits.signal(1, "cuont", 200);
// @ts-expect-error says 'string' is not assignable to parameter of type 'number'
explicit.signal(1, "tip", "200");
// @ts-expect-error says '"tpi"' is not assignable
explicit.signal(1, "tpi", 200);
// @ts-expect-error says '"hold"' is not assignable to type '"tip"'
checkout.list({ waitingFor: "hold" });
// @ts-expect-error says '"tpi"' is not assignable
explicit.list({ waitingFor: "tpi" });
// @ts-expect-error says Property 'run' does not exist
tip.run();
// @ts-expect-error says 'string' is not assignable to type 'number'
waitFor<number>({ timeout: 1, otherwise: "none" });
// @ts-expect-error says is not assignable
saga(broker, "checkout", { steps: { hold, tip: waitFor } });
// @ts-expect-error says 'WaitStep<string
saga<Bill, Results>(broker, "checkout", { steps: { ...steps, tip: waitFor<string>() } });
// @ts-expect-error says '"male"' is not assignable to parameter of type '"jobs" | "mail"'
saga(broker, "checkout", { steps, onEnd: (run, tx) => tx.enqueue("male", run.id) });
// @ts-expect-error says Property 'tpi' does not exist
saga(broker, "checkout", { steps, onEnd: (run) => run.results.tpi });
// @ts-expect-error says onend is not an option of a saga
saga(broker, "checkout", { steps, onend() {} });
// @ts-expect-error says is not assignable to type 'Saga<Bill, Results, "hold">'
export const misnamed: Saga<Bill, Results, "hold"> = await saga(broker, "checkout", { steps });
export const wrong: Saga<Bill, Results> = await saga(broker, "checkout", {
  // @ts-expect-error says 'number' is not assignable to type 'string
  steps: { ...steps, hold: { run: (bill, _step) => bill.cents } },
});
export const missing: Saga<Bill, Results> = await saga(broker, "checkout", {
  // @ts-expect-error a declared step is missing
  steps: { hold, tip },
});
