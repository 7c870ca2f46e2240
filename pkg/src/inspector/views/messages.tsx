import { useMemo, useState } from "preact/hooks";
import type { Message } from "../../index.js";
import { useInspection } from "../context.js";
import { Badge, GoButton, OrderSelect, Select, useQueueChoice } from "../controls.js";
import { age, countdown, shortId, typeName } from "../format.js";
import { BODY, type Column } from "../grid.js";
import { Table, type LiveSource } from "../table.js";

/** By `Message.status`. */
export const STATUSES = ["Received", "Ready", "Incomplete", "Sent"] as const;

const COLUMNS: Column<Message>[] = [
  { title: "Order", width: 76, kind: "number minor", cell: (row) => row.queuingOrder },
  { title: "Status", width: 104, cell: status },
  { title: "Type", width: 120, kind: "minor", cell: (row) => typeName(row.messageTypeName) },
  { title: "Key or handle", width: 120, kind: "mono extra", cell: (row) => row.key ?? shortId(row.conversationHandle) },
  BODY,
  { title: "Attempts", width: 84, kind: "number extra", cell: (row) => row.attempts },
  { title: "Retry", width: 100, kind: "number extra", cell: (row) => countdown(row.retryAt) },
  { title: "Age", width: 80, kind: "number", cell: (row) => age(row.messageEnqueueTime) },
];

function status(row: Message) {
  return row.retryAt ? <Badge tone="warn">Retrying</Badge> : <Badge tone={row.status === 1 ? "good" : "quiet"}>{STATUSES[row.status]}</Badge>;
}

export function Messages() {
  const { broker } = useInspection();
  const [queue, queueSelect] = useQueueChoice();
  const [wanted, setWanted] = useState("");
  const [reverse, setReverse] = useState(false);
  const source = useMemo<LiveSource<Message>>(() => {
    const filter = wanted === "" ? {} : { status: Number(wanted) as Message["status"] };
    return {
      rows: () => broker.select(queue, { ...filter, reverse }),
      count: () => broker.count(queue, filter),
      near: (row) => broker.select(queue, { after: row.queuingOrder - 1, limit: 1 }),
      key: (row) => String(row.queuingOrder),
      isAffected: (change) => change.queues.includes(queue),
    };
  }, [queue, wanted, reverse]);

  return (
    <Table noun="message" source={source} columns={COLUMNS} empty={`“${queue}” has no ${wanted === "" ? "" : "such "}messages.`}
      actions={(row) => <GoButton view="Conversations" search={row.conversationId}>Show conversation</GoButton>}>
      {queueSelect}
      <Select label="Status" value={wanted} onChange={setWanted}
        options={[["", "Any status"], ...STATUSES.map((name, index) => [String(index), name] as const)]} />
      <OrderSelect isReversed={reverse} onChange={setReverse} />
    </Table>
  );
}
