import type { VNode } from "preact";
import { useMemo } from "preact/hooks";
import { isBrokerError, type Broker, type Outcome, type PendingFilter } from "../../broker/index.js";
import { Id } from "../cells.js";
import { useInspection } from "../context.js";
import { Badge, type Tone, useField, useQueueSelect } from "../controls.js";
import { localTime, shortId } from "../format.js";
import { KEY, type Column } from "../grid.js";
import { Table, type LiveSource } from "../table.js";

type Row = Outcome & { queue: string };

const STATES: Record<Outcome["state"], [name: string, tone: Tone]> = {
  done: ["Done", "good"],
  failed: ["Failed", "bad"],
  cancelled: ["Cancelled", "warn"],
  replaced: ["Replaced", "quiet"],
};

const COLUMNS: Column<Row>[] = [
  { title: "Queue", width: 110, kind: "minor", cell: (row) => row.queue },
  KEY,
  { title: "State", width: 100, cell: ({ state }) => <Badge tone={STATES[state][1]}>{STATES[state][0]}</Badge> },
  { title: "Result", width: 300, kind: "wide mono", cell: summary },
  { title: "Time", width: 164, kind: "extra", cell: (row) => localTime(row.at) },
  { title: "Id", width: 96, kind: "mono extra", cell: (row) => <Id>{row.messageId}</Id> },
];

function summary(row: Row, preview: string): string {
  switch (row.state) {
    case "done":
      return preview || "–";
    case "failed":
      return row.error;
    case "cancelled":
      return row.mayBeApplied ? "May have been applied" : "Not applied";
    case "replaced":
      return `By ${shortId(row.by)}`;
  }
}

/** Without `chosen`, those of every queue. */
async function* outcomesOf(
  broker: Broker,
  chosen: string,
  filter: Pick<PendingFilter, "key" | "messageId">,
): AsyncIterable<Row> {
  for (const queue of chosen === "" ? (await broker.queues()).map(({ name }) => name) : [chosen]) {
    try {
      for await (const outcome of broker.outcomes(queue, filter)) yield { queue, ...outcome };
    } catch (error) {
      // Only this error tells that a queue keeps none.
      if (!(isBrokerError(error, "InvalidArgument") && error.details["argument"] === "keepOutcomes")) throw error;
    }
  }
}

export function Outcomes(): VNode {
  const { broker, queues } = useInspection();
  const [queue, queueSelect] = useQueueSelect("Queue", queues, { all: "All queues" });
  const [key, keyField] = useField("exactKey", "Exact key");
  const source = useMemo<LiveSource<Row>>(
    () => ({
      rows: () => outcomesOf(broker, queue, key === "" ? {} : { key }),
      near: (row) => outcomesOf(broker, row.queue, { messageId: row.messageId }),
      key: (row) => `${row.queue}/${row.messageId}`,
      isAffected: (change) => change.queues.some((name) => queue === "" || name === queue),
    }),
    [queue, key],
  );

  return (
    <Table
      noun="outcome"
      source={source}
      queue={queue}
      columns={COLUMNS}
      empty={`There are no outcomes${key === "" ? "" : " with this key"}. Only a queue with keepOutcomes stores them.`}
    >
      {keyField}
      {queueSelect}
    </Table>
  );
}
