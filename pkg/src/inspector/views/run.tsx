import type { VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import type { Run } from "../../broker/index.js";
import { type RunName, useInspection } from "../context.js";
import { ActionButton, Badge } from "../controls.js";
import { CopyButton } from "../details.js";
import { clipped, clockTime, quoted } from "../format.js";
import type { Column } from "../grid.js";
import { findRun, type InspectedRun, RUN_STATES, toneOf, waitOfRun } from "../runs.js";
import { type LiveSource, Table } from "../table.js";
import { TIME } from "../timeline/diagram.js";
import { RUN_ROW_HEIGHT, RunMark } from "../timeline/run-diagram.js";
import { keyOf, type RunRow, rowsOf } from "../timeline/run-events.js";

const NAME_LENGTH = 80;

function columnsFor(steps: string[]): Column<RunRow>[] {
  return [
    TIME,
    { title: "Step", width: 250, kind: "diagram path", cell: (row) => <RunMark row={row} steps={steps} /> },
    {
      title: "Input, result or error",
      width: 180,
      kind: "summary wide grow mono minor",
      cell: ({ error }, preview) => (error === null ? preview : <span class="cause">{clipped(error, 300)}</span>),
    },
  ];
}

export function RunButtons({ saga, id, state, retryAt }: RunName & Pick<Run, "state" | "retryAt">): VNode {
  const runs = useInspection().monitor.hook.runs(saga);
  const name = `the run ${quoted(id)}`;
  const outcome = async (change: Promise<boolean>, verb: string): Promise<string> =>
    (await change) ? `${verb} ${name}.` : "Nothing changed: the run has moved on meanwhile.";
  return (
    <>
      {(state === "stuck" || retryAt !== null) && (
        <ActionButton
          key="retry"
          label="Retry"
          question={`Retry ${name} now?`}
          consequence="Its step or undo is tried again at once, with the same idempotency key."
          run={() => outcome(runs.retry(id), "Retried")}
        />
      )}
      {state === "running" && (
        <ActionButton
          key="cancel"
          label="Cancel run"
          question={`Cancel ${name}?`}
          isDestructive
          consequence="An attempt that is under way may finish. Then the run undoes its steps, last first. It can’t be resumed."
          run={() => outcome(runs.cancel(id), "Cancelled")}
        />
      )}
      {(state === "running" || state === "compensating" || state === "stuck") && (
        <ActionButton
          key="abandon"
          label="Abandon"
          question={`Abandon ${name}?`}
          isDestructive
          consequence="It ends where it stands, and what its steps have done stays done. An attempt that is under way is aborted, but a server may still apply it. This can’t be undone."
          run={() => outcome(runs.abandon(id), "Abandoned")}
        />
      )}
    </>
  );
}

export function RunTimeline({ saga, id }: RunName): VNode {
  const { monitor, back } = useInspection();
  const [found, setFound] = useState<InspectedRun>();
  // No `isAffected`: attempts begin and tabs close without a commit.
  const source = useMemo<LiveSource<RunRow>>(
    () => ({
      async *rows(): AsyncGenerator<RunRow> {
        const current = await findRun(monitor, { saga, id });
        setFound(current);
        if (current !== undefined) yield* rowsOf(current);
      },
      key: keyOf,
    }),
    [saga, id],
  );
  const run = found?.run;
  const waitsFor = found && waitOfRun(found, monitor);

  return (
    <>
      <div class="subject">
        <div class="buttons">
          <button type="button" class="link" onClick={back.go}>
            ← {back.view}
          </button>
          <h2>{`Run ${quoted(id)} of ${clipped(saga, NAME_LENGTH)}`}</h2>
          <CopyButton what="id" text={() => id} />
        </div>
        {run && (
          <p class={`wait ${toneOf(run)}`}>
            <Badge tone={toneOf(run)}>{RUN_STATES[run.state][0]}</Badge> <span>{waitsFor}</span>
          </p>
        )}
        {run?.state === "running" && run.deadline && (
          <p class="note">It compensates unless it is done by {clockTime(run.deadline)}.</p>
        )}
      </div>
      <Table
        noun="event"
        source={source}
        columns={columnsFor(run?.steps ?? [])}
        rowHeight={RUN_ROW_HEIGHT}
        about={{ saga, id, state: run?.state, waitsFor, deadline: run?.deadline }}
        empty="This id has no run. An ended run is deleted when the saga’s “keep” is over."
      >
        {run && <RunButtons saga={saga} id={id} state={run.state} retryAt={run.retryAt} />}
      </Table>
    </>
  );
}
