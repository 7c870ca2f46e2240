import { useMemo } from "preact/hooks";
import type { ArchiveRow } from "../../broker/add-on.js";
import type { Broker } from "../../broker/index.js";
import { whyDropped, type Dropped } from "../causes.js";
import { Id } from "../cells.js";
import { useInspection } from "../context.js";
import { ActionButton, GoButton, TimeField, timeOf, useOrder } from "../controls.js";
import { counted, localTime, typeName } from "../format.js";
import { BODY, type Column } from "../grid.js";
import { Table, type LiveSource } from "../table.js";

type Row = ArchiveRow & Dropped;

/** By `Message.status`. */
const STATUSES = ["Received", "Unread", "Incomplete", "Sent", "Undelivered"] as const;

const COLUMNS: Column<Row>[] = [
  { title: "Archived", width: 164, kind: "minor", cell: (row) => localTime(row.archivedAt) },
  { title: "Queue", width: 110, cell: (row) => row.queue },
  { title: "Status", width: 100, kind: "extra", cell: (row) => STATUSES[row.status] },
  { title: "Type", width: 120, kind: "minor", cell: (row) => typeName(row.messageTypeName) },
  { title: "Conversation", width: 120, kind: "mono extra", cell: (row) => <Id>{row.conversationId}</Id> },
  { title: "Why it was dropped", width: 320, kind: "wide", cell: (row) => row.whyDropped ?? <span class="quiet">Not dropped</span> },
  { ...BODY, width: 160 },
];

export const archiveSource = (broker: Broker, reverse: boolean): LiveSource<Row> => ({
  async *rows() {
    for await (const row of broker.archive({ reverse })) yield { ...row, ...whyDropped(row) };
  },
  key: (row) => `${row.conversationHandle}/${row.queuingOrder}/${row.messageId}`,
  isAffected: (change) => change.archive,
});

export function Archive() {
  const { broker } = useInspection();
  const [reverse, orderSelect] = useOrder("newest");
  const source = useMemo(() => archiveSource(broker, reverse), [reverse]);

  async function purge(form: FormData) {
    const count = await broker.purgeArchive(timeOf(form));
    return count === 0 ? "Nothing was purged: no message was archived before that time." : `Purged ${counted(count, "message")}.`;
  }

  const purgeButton = (
    <ActionButton label="Purge by time" question="Purge the whole archive up to a time?" isDestructive
      consequence="Every message archived before this time is deleted, whether or not it matches the search. This can’t be undone."
      fields={<TimeField label="Archived before (local time)" initial={new Date()} />}
      run={purge} />
  );
  return (
    <Table noun="archived message" source={source} columns={COLUMNS} buttons={purgeButton} empty="The archive is empty. It gets the messages that the broker drops, and those kept by archive: true."
      actions={(row) => <GoButton view="Conversations" timeline={{ conversation: row.conversationId }} selected={row.messageId}>Show timeline</GoButton>}>
      {orderSelect}
    </Table>
  );
}
