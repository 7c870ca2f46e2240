import { useMemo, useState } from "preact/hooks";
import type { ConversationGroup } from "../../index.js";
import { useInspection } from "../context.js";
import { Badge, GoButton, Select } from "../controls.js";
import { number, shortId } from "../format.js";
import type { Column } from "../grid.js";
import { Table, type LiveSource } from "../table.js";

const HOLDERS = { this: "This tab", other: "Other tab or worker" };

const COLUMNS: Column<ConversationGroup>[] = [
  { title: "Group", width: 110, kind: "mono minor", cell: (row) => shortId(row.conversationGroupId) },
  { title: "Service", width: 120, kind: "wide", cell: (row) => row.service },
  { title: "Queue", width: 120, kind: "wide extra", cell: (row) => row.queue },
  { title: "Held by", width: 168, cell: ({ heldBy }) => <Badge tone={heldBy ? "warn" : "quiet"}>{heldBy ? HOLDERS[heldBy] : "Nobody"}</Badge> },
  { title: "Conversations", width: 120, kind: "number minor", cell: (row) => number(row.conversations) },
  { title: "Ready", width: 76, kind: "number", cell: (row) => number(row.ready) },
];

export function Groups() {
  const { broker } = useInspection();
  const [shown, setShown] = useState("all");
  // No `isAffected`: locks change hands without a commit.
  const source = useMemo<LiveSource<ConversationGroup>>(() => ({
    async *rows() {
      for await (const row of broker.groups()) if (shown === "all" || row.heldBy) yield row;
    },
    key: (row) => row.conversationGroupId,
  }), [shown]);

  const actions = (row: ConversationGroup) => (
    <>
      <GoButton view="Conversations" search={row.conversationGroupId}>Show conversations</GoButton>
      <GoButton view="Messages" queue={row.queue} search={row.conversationGroupId}>Show messages</GoButton>
    </>
  );
  return (
    <Table noun="group" source={source} columns={COLUMNS} actions={actions} empty={shown === "all" ? "There are no groups." : "No group is held."}>
      <Select label="Show" value={shown} options={[["all", "All groups"], ["held", "Held groups"]]} onChange={setShown} />
    </Table>
  );
}
