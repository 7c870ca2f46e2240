import type { VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import type { Run } from "../../broker/index.js";
import { type RunName, useInspection } from "../context.js";
import { ActionButton, BackButton, Badge } from "../controls.js";
import { CopyButton } from "../details.js";
import { parsed } from "../edit.js";
import { clipped, clockTime, quoted, quotedId } from "../format.js";
import type { Column } from "../grid.js";
import {
  canTurn,
  findRun,
  type InspectedRun,
  RUN_STATES,
  stepsWith,
  stepsWithUndo,
  toneOf,
  UNENDED,
  waitOfRun,
} from "../runs.js";
import { type LiveSource, Table } from "../table.js";
import { TIME } from "../timeline/diagram.js";
import { RUN_ROW_HEIGHT, runMark } from "../timeline/run-diagram.js";
import { keyOf, type RunRow, rowsOf } from "../timeline/run-events.js";

const NAME_LENGTH = 80;

function columnsFor(steps: string[]): Column<RunRow>[] {
  return [
    TIME,
    { title: "Step", width: 250, kind: "diagram path", cell: (row) => runMark(row, steps) },
    {
      title: "Input, result or error",
      width: 180,
      kind: "summary wide grow mono minor",
      cell: ({ error, doubt }, preview) =>
        error === null ? (doubt ?? preview) : <span class="cause">{clipped(error, 300)}</span>,
    },
  ];
}

function SignalButton({ saga, id, waitingFor }: RunName & Pick<Run, "waitingFor">): VNode {
  const step = waitingFor ?? "";
  const runs = useInspection().monitor.hook.runs(saga);
  async function send(form: FormData): Promise<string> {
    const text = String(form.get("value")).trim();
    return (await runs.signal(id, step, text === "" ? undefined : parsed(text, "value")))
      ? `Sent the signal to the run ${quotedId(id)}.`
      : `Nothing changed: the run no longer takes a signal to ${quoted(step)}.`;
  }
  return (
    <ActionButton
      label="Send signal"
      whyNot={waitingFor === null && "The run waits for no signal."}
      question={`Send the signal to ${quoted(step)} of the run ${quotedId(id)}?`}
      consequence="The value becomes the step’s result, and the run goes on. Nothing checks that it is what the later steps expect. This can’t be undone."
      fields={
        <label>
          Value, as JSON. Leave it empty for no value
          <textarea autofocus name="value" rows={4} spellcheck={false} />
        </label>
      }
      run={send}
    />
  );
}

export type Repairable = RunName & Pick<Run, "state" | "retryAt" | "waitingFor"> & { canCancel: boolean };

export function RunButtons({ saga, id, state, retryAt, waitingFor, canCancel }: Repairable): VNode {
  const runs = useInspection().monitor.hook.runs(saga);
  const name = `the run ${quotedId(id)}`;
  const outcome = async (change: Promise<boolean>, verb: string, why = "has moved on meanwhile"): Promise<string> =>
    (await change) ? `${verb} ${name}.` : `Nothing changed: the run ${why}.`;
  return (
    <>
      <SignalButton saga={saga} id={id} waitingFor={waitingFor} />
      <ActionButton
        label="Retry"
        whyNot={state !== "stuck" && retryAt === null && "The run is not stuck, and waits for no retry."}
        question={`Retry ${name} now?`}
        consequence="Its step, undo or onEnd is tried again at once, with the same idempotency key. A wait that has timed out begins again."
        run={() => outcome(runs.retry(id), "Retried")}
      />
      <ActionButton
        label="Cancel run"
        whyNot={!canCancel && "The run compensates already, is past its pivot, or has no step left."}
        question={`Cancel ${name}?`}
        isDestructive
        consequence="An attempt that is under way may finish. Then the run undoes its steps, last first, unless that attempt has completed its pivot. It can’t be resumed."
        run={() =>
          outcome(runs.cancel(id), "Cancelled", "compensates already, is past its pivot, has ended or is damaged")
        }
      />
      <ActionButton
        label="Abandon"
        whyNot={!UNENDED.includes(state) && "The run has ended."}
        question={`Abandon ${name}?`}
        isDestructive
        consequence="It ends where it stands, and what its steps have done stays done. An attempt that is under way is aborted, but a server may still apply it. This can’t be undone."
        run={() => outcome(runs.abandon(id), "Abandoned", "has ended, or only its onEnd is left")}
      />
    </>
  );
}

export function RunTimeline({ saga, id }: RunName): VNode {
  const { monitor } = useInspection();
  const [found, setFound] = useState<InspectedRun>();
  // No `isAffected`: attempts begin and tabs close without a commit.
  const source = useMemo<LiveSource<RunRow>>(
    () => ({
      async *rows(): AsyncGenerator<RunRow> {
        const current = await findRun(monitor, { saga, id });
        setFound(current);
        if (current === undefined) return;
        yield* rowsOf(
          current,
          await stepsWith(monitor, { saga, id }, "Waiting"),
          await stepsWithUndo(monitor, current),
        );
      },
      key: keyOf,
    }),
    [saga, id],
  );
  const run = found?.run;
  const waitsFor = found && waitOfRun(found, monitor);
  const canCancel = found !== undefined && canTurn(found);
  const notes = (
    <>
      {run && (
        <p class={`wait ${toneOf(run)}`}>
          <Badge tone={toneOf(run)}>{RUN_STATES[run.state][0]}</Badge> <span>{waitsFor}</span>
        </p>
      )}
      {found?.isPastPivot && <p class="note">Its pivot is done, so it only goes forward, and can’t be cancelled.</p>}
      {canCancel && run?.deadline && (
        <p class="note">It compensates unless it is done, or past a pivot, by {clockTime(run.deadline)}.</p>
      )}
    </>
  );

  return (
    <>
      <div class="subject">
        <div class="buttons">
          <BackButton />
          <h2>{`Run ${quotedId(id)} of ${clipped(saga, NAME_LENGTH)}`}</h2>
          <CopyButton what="id" text={() => id} />
        </div>
      </div>
      <Table
        noun="timeline row"
        source={source}
        columns={columnsFor(run?.steps ?? [])}
        rowHeight={RUN_ROW_HEIGHT}
        about={{ saga, id, state: run?.state, waitsFor, deadline: run?.deadline }}
        empty="This id has no run. An ended run is deleted when the saga’s “keep” is over."
        buttons={run && <RunButtons {...run} saga={saga} canCancel={canCancel} />}
        notes={notes}
      />
    </>
  );
}
