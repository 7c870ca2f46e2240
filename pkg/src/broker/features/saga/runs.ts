// Reading and repairing the runs of a saga. That needs none of its functions, so the inspector can do it too.
import { unpack } from "../../body/blobs.js";
import { dateOrNull } from "../../body/messages.js";
import { type Core, openRaw, rethrowOf } from "../../client/core.js";
import { RowPages } from "../../client/rows.js";
import { VERBS, type VerbCalls } from "../../client/verbs.js";
import { VIEWS, type ViewCalls } from "../../client/views.js";
import type { Views } from "../../types/broker.js";
import type { Rows } from "../../types/messages.js";
import type { Key } from "../../types/pending.js";
import type { Run, SagaRuns } from "../../types/saga.js";
import { describe, keyText, oneOf, options, text } from "../../../shared/check.js";
import { noteRead } from "../../util/direct-reads.js";
import { invalid, reading } from "../../../shared/errors.js";
import type { Page, Plan, RawRun, RunFilter } from "../../wasm/generated.js";
import { follow } from "../watch-views.js";

const STATES = ["running", "compensating", "stuck", "done", "undone", "abandoned"] as const;
/** The events that a run's `history` leaves out. */
const NOTES = ["started", "ended", "undoadded", "waiting", "pivoted", "retried", "waitreplaced"];

/** With its input and results decoded. `isLenient`: the codec's error stands in for a body. */
export async function runOf(
  core: Core,
  { events, retryAt, endedAt, deadline, ...rest }: RawRun,
  isLenient = false,
): Promise<Run> {
  const { conversationHandle } = rest;
  const bodies = await Promise.all(
    events.map(async ({ body, packing }) => {
      const stored = { body, packing, conversationHandle, messageId: `of the run "${rest.id}"` };
      try {
        const row = (await core.codec?.row(stored)) ?? stored;
        return unpack(row.body, row.packing);
      } catch (error) {
        if (isLenient) return error;
        throw error;
      }
    }),
  );
  const all = events.map(({ outcome, step, at, error }) => ({ outcome, step, at: new Date(at), error }));
  const results = all.flatMap(({ outcome, step }, index) => (outcome === "done" ? [[step, bodies[index]]] : []));
  return {
    ...rest,
    input: bodies[0],
    results: Object.fromEntries(results),
    retryAt: dateOrNull(retryAt),
    deadline: dateOrNull(deadline),
    startedAt: all[0]?.at,
    endedAt: dateOrNull(endedAt),
    history: all.filter(({ outcome }) => !NOTES.includes(outcome)),
  } as Run;
}

export const runId = (id: unknown): string => reading(() => keyText(id, "id"));

/** As `RunFilter::subject` in src/saga/runs.rs. A watch needs it before its read begins. */
function subjectOf({ id, state, waitingFor }: RunFilter): string | undefined {
  if (id !== undefined) return id;
  if (waitingFor !== undefined) return "runs:waiting";
  if (state === "stuck") return "runs:stuck";
  return state === "compensating" || state === "undone" || state === "abandoned" ? "runs:turned" : undefined;
}

const verbsOf = (value: unknown): VerbCalls | undefined => (value as { [VERBS]?: VerbCalls })[VERBS];

export function verbsFor(core: Core, tx: unknown): VerbCalls {
  const verbs = reading(() => verbsOf(tx));
  if (verbs?.broker !== core.name)
    throw invalid("tx", `must be a transaction of the saga's broker, not ${describe(tx)}`);
  return verbs;
}

export class Runs implements SagaRuns {
  readonly name: string;
  readonly #core: Core;
  readonly #broker: EventTarget;
  readonly #release: Plan | undefined;

  /** Without a `release`, the steps have their stored names, and the codec's error stands in for a body. */
  constructor(core: Core, broker: EventTarget, name: string, release?: Plan) {
    this.name = name;
    this.#core = core;
    this.#broker = broker;
    this.#release = release;
  }

  async get(id: Key, views?: Views): Promise<Run | undefined> {
    return (await this.#page({ id: runId(id) }, null, true, views)).rows[0];
  }

  list(filter?: unknown, views?: Views): Rows<Run> {
    return new RowPages(async (token, all) => {
      const wanted = reading(() =>
        options(filter, "filter", { state: (state, name) => oneOf(state, name, STATES), waitingFor: text }),
      );
      const page = await this.#page(wanted, token, all, views);
      while (all && page.next !== null) {
        const { rows, next } = await this.#page(wanted, page.next, all, views);
        page.rows.push(...rows);
        page.next = next;
      }
      return page;
    });
  }

  async signal(id: Key, step: string, value?: unknown, given?: unknown): Promise<boolean> {
    const { tx } = reading(() => options(given, "options", { tx: (tx) => tx }));
    const action = { ...this.#release, action: "signal", step: reading(() => text(step, "step")) } as const;
    return verbsFor(this.#core, tx ?? this.#broker).changeRun(this.name, runId(id), value, action);
  }

  cancel(id: Key): Promise<boolean> {
    return this.#change(id, "cancel");
  }

  retry(id: Key): Promise<boolean> {
    return this.#change(id, "retry");
  }

  abandon(id: Key): Promise<boolean> {
    return this.#change(id, "abandon");
  }

  async #page(filter: RunFilter, token: unknown, all: boolean, views: Views | undefined): Promise<Page<Run>> {
    const core = this.#core;
    if (!follow(views, this.name, subjectOf(filter))) noteRead(core.name);
    const source = (views as { [VIEWS]?: ViewCalls } | undefined)?.[VIEWS] ?? openRaw(core);
    const release = this.#release;
    const { rows, next } = await source
      .runs(this.name, { ...filter, ...(release && { release }) }, token, all)
      .catch(rethrowOf(core));
    return { rows: await Promise.all(rows.map((run) => runOf(core, run, release === undefined))), next };
  }

  /** After the starts before it, whose inputs may not be ready yet. */
  async #change(given: Key, action: "cancel" | "retry" | "abandon"): Promise<boolean> {
    const core = this.#core;
    const id = runId(given);
    return core.line
      .run(openRaw(core), (raw) => raw.changeRun(this.name, id, { ...this.#release, action }))
      .catch(rethrowOf(core));
  }
}
