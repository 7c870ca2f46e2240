import { useMemo, useState } from "preact/hooks";
import type { ArchiveRow } from "../../body/messages.js";
import { useInspection } from "../context.js";
import { ActionButton, GoButton, OrderSelect, TimeField, timeOf } from "../controls.js";
import { counted, localTime, shortId, typeName } from "../format.js";
import { BODY, type Column } from "../grid.js";
import { Table, type LiveSource } from "../table.js";
import { STATUSES } from "./messages.js";

const COLUMNS: Column<ArchiveRow>[] = [
  { title: "Archived", width: 164, kind: "minor", cell: (row) => localTime(row.archivedAt) },
  { title: "Queue", width: 110, cell: (row) => row.queue },
  { title: "Status", width: 100, kind: "extra", cell: (row) => (row.status === 1 ? "Unread" : STATUSES[row.status]) },
  { title: "Type", width: 120, kind: "minor", cell: (row) => typeName(row.messageTypeName) },
  { title: "Conversation", width: 120, kind: "mono extra", cell: (row) => shortId(row.conversationId) },
  BODY,
];

export function Archive() {
  const { broker } = useInspection();
  const [reverse, setReverse] = useState(true);
  const source = useMemo<LiveSource<ArchiveRow>>(() => ({
    rows: () => broker.archive({ reverse }),
    key: (row) => `${row.conversationHandle}/${row.queuingOrder}/${row.messageId}`,
    isAffected: (change) => change.archive,
  }), [reverse]);

  return (
    <Table noun="archived message" source={source} columns={COLUMNS} empty="The archive is empty. It gets the messages that the broker drops, and those kept by archive: true."
      actions={(row) => <GoButton view="Conversations" timeline={{ conversation: row.conversationId }} selected={row.messageId}>Show timeline</GoButton>}>
      <OrderSelect isReversed={reverse} onChange={setReverse} />
      <ActionButton label="Purge by time" question="Purge the whole archive up to a time?" isDestructive
        consequence="Every message archived before this time is deleted, whether or not it matches the search. This can’t be undone."
        fields={<TimeField label="Archived before (local time)" initial={new Date()} />}
        run={async (form) => `Purged ${counted(await broker.purgeArchive(timeOf(form)), "message")}.`} />
    </Table>
  );
}
