import type { VNode } from "preact";
import { useMemo } from "preact/hooks";
import { isBrokerError, type Run, type RunState } from "../../broker/index.js";
import { Age, Id } from "../cells.js";
import { type Place, type RunName, useInspection } from "../context.js";
import { Badge, GoButton, useField, useQueueSelect, useSelect } from "../controls.js";
import type { Column } from "../grid.js";
import type { Monitor } from "../monitor.js";
import { canTurn, findRun, type InspectedRun, listRuns, RUN_STATES, toneOf, waitOfRun } from "../runs.js";
import { type LiveSource, Table } from "../table.js";
import { type Repairable, RunButtons } from "./run.js";

type Row = Repairable &
  Pick<Run, "step" | "input" | "startedAt" | "deadline" | "endedAt"> &
  ({ waitsFor: string } | { outcome: string });

const STATE_CHOICES = Object.entries(RUN_STATES).map(([state, [name]]) => [state as RunState, name] as const);

const placeOf = ({ saga, id }: RunName): Place => ({ view: "Sagas", run: { saga, id } });

const COLUMNS: Column<Row>[] = [
  {
    title: "Run",
    width: 280,
    kind: "wide run-id",
    cell: (row) => (
      <GoButton isInGrid {...placeOf(row)}>
        <Id>{row.id}</Id>
      </GoButton>
    ),
  },
  { title: "Saga", width: 96, kind: "minor", cell: (row) => row.saga },
  {
    title: "State",
    width: 128,
    cell: (row) => <Badge tone={toneOf(row)}>{RUN_STATES[row.state][0]}</Badge>,
  },
  {
    title: "Progress",
    width: 340,
    kind: "wide grow minor",
    cell: (row) => ("outcome" in row ? row.outcome : row.waitsFor.replace(/^It waits/, "Waits")),
  },
  { title: "Input", width: 200, kind: "mono extra", cell: (_, preview) => preview },
  { title: "Age", width: 72, kind: "number", cell: (row) => <Age since={row.startedAt} /> },
];

function rowOf(found: InspectedRun, monitor: Monitor): Row {
  const { id, state, waitingFor, input, startedAt, retryAt, deadline, endedAt } = found.run;
  const text = waitOfRun(found, monitor);
  const said = endedAt === null ? { waitsFor: text } : { outcome: text };
  const step = found.call?.step ?? found.run.step;
  const times = { startedAt, retryAt, deadline, endedAt };
  return { saga: found.saga, id, state, ...said, step, waitingFor, canCancel: canTurn(found), input, ...times };
}

async function* withId(monitor: Monitor, sagas: string[], id: string, state?: RunState): AsyncGenerator<InspectedRun> {
  for (const saga of sagas) {
    const found = await findRun(monitor, { saga, id });
    if (found !== undefined && (state === undefined || found.run.state === state)) yield found;
  }
}

export function Sagas(): VNode {
  const { monitor, queues, go } = useInspection();
  const all = queues.filter(({ isSaga }) => isSaga);
  const [saga, sagaSelect] = useQueueSelect("Saga", all, { all: "All sagas" });
  const [chosen, stateSelect] = useSelect<RunState | "">("state", "State", [["", "Any state"], ...STATE_CHOICES]);
  const [id, idField] = useField("exactKey", "Exact id");
  const state = chosen === "" ? undefined : chosen;
  const sagas = saga === "" ? all.map(({ name }) => name) : [saga];
  const source = useMemo<LiveSource<Row>>(() => {
    const live: LiveSource<Row> = {
      async *rows(): AsyncGenerator<Row> {
        live.isVolatile = false;
        for await (const found of id === "" ? listRuns(monitor, sagas, state) : withId(monitor, sagas, id, state)) {
          // Attempts begin, tabs close and a codec gets its key without a commit.
          live.isVolatile ||= found.run.endedAt === null || isBrokerError(found.run.input);
          yield rowOf(found, monitor);
        }
      },
      async *near(row): AsyncGenerator<Row> {
        for await (const found of withId(monitor, [row.saga], row.id)) yield rowOf(found, monitor);
      },
      key: (row) => JSON.stringify([row.saga, row.id]),
      isAffected: (change) => change.queues.some((name) => sagas.includes(name)),
    };
    return live;
  }, [JSON.stringify(sagas), state, id]);

  const actions = (row: Row): VNode => (
    <>
      <RunButtons {...row} />
      <GoButton {...placeOf(row)}>Show timeline</GoButton>
    </>
  );
  return (
    <Table
      noun="run"
      source={source}
      columns={COLUMNS}
      actions={actions}
      onOpen={(row) => go(placeOf(row))}
      queue={saga}
      searched="the start of each input, and the other columns except running times"
      empty={`There are no ${state !== undefined || id !== "" ? "such " : ""}runs.`}
    >
      {idField}
      {sagaSelect}
      {stateSelect}
    </Table>
  );
}
