import { useMemo } from "preact/hooks";
import type { ConversationGroup } from "../../broker/index.js";
import { Id } from "../cells.js";
import { useInspection } from "../context.js";
import { Badge, GoButton, useSelect } from "../controls.js";
import { listConversations, SEARCHED, statePreviews } from "../conversations.js";
import { number } from "../format.js";
import type { Column } from "../grid.js";
import { Table, type LiveSource } from "../table.js";
import { waitOf, WAITS, worst, type Wait } from "../waits.js";

const HOLDERS = { this: "This tab", other: "Other tab or worker" };

type Row = ConversationGroup & { state: Wait[0]; waitsFor: string; groupState: string };

const COLUMNS: Column<Row>[] = [
  { title: "Group", width: 110, kind: "mono extra", cell: (row) => <Id>{row.conversationGroupId}</Id> },
  { title: "Service", width: 120, kind: "wide", cell: (row) => <GoButton isInGrid view="Groups" timeline={{ group: row.conversationGroupId }}>{row.service}</GoButton> },
  { title: "State", width: 124, cell: ({ state }) => <Badge tone={WAITS[state]}>{state}</Badge> },
  { title: "Group state", width: 200, kind: "wide grow mono minor", cell: (row) => row.groupState },
  { title: "Queue", width: 120, kind: "wide extra", cell: (row) => row.queue },
  { title: "Held by", width: 168, kind: "extra", cell: ({ heldBy }) => <Badge tone={heldBy ? "warn" : "quiet"}>{heldBy ? HOLDERS[heldBy] : "Nobody"}</Badge> },
  { title: "Conversations", width: 110, kind: "number minor", cell: (row) => number(row.conversations) },
  { title: "Unread", width: 76, kind: "number", cell: (row) => number(row.ready) },
];

export function Groups() {
  const { broker, monitor, go } = useInspection();
  const [shown, shownSelect] = useSelect("state", "Show", [["all", "All groups"], ["held", "Held groups"]]);
  // No `isAffected`: locks change hands without a commit.
  const source = useMemo<LiveSource<Row>>(() => ({
    async *rows() {
      const conversations = await listConversations(broker, monitor.hook);
      const failures = await monitor.failures.read();
      const previews = await statePreviews(monitor.hook, conversations);
      const waits = new Map<string, Wait>();
      for (const conversation of conversations) {
        const wait = waitOf(conversation, failures, monitor);
        for (const { endpoint: { conversationGroupId: id } } of conversation.sides) waits.set(id, worst([waits.get(id) ?? wait, wait]));
      }
      for await (const row of broker.groups()) {
        // A group without a conversation is that of a message in the error queue, or has only just begun.
        const [state, waitsFor = ""] = waits.get(row.conversationGroupId) ?? [];
        if (state !== undefined && (shown === "all" || row.heldBy)) yield { state, waitsFor, groupState: previews.get(row.conversationGroupId) ?? "", ...row };
      }
    },
    key: (row) => row.conversationGroupId,
  }), [shown]);

  const actions = (row: Row) => (
    <>
      <GoButton view="Groups" timeline={{ group: row.conversationGroupId }}>Show timeline</GoButton>
      <GoButton view="Conversations" search={row.conversationGroupId}>Show conversations</GoButton>
      <GoButton view="Messages" queue={row.queue} search={row.conversationGroupId}>Show messages</GoButton>
    </>
  );
  return (
    <Table noun="group" source={source} columns={COLUMNS} actions={actions} searched={SEARCHED}
      onOpen={(row) => go({ view: "Groups", timeline: { group: row.conversationGroupId } })} empty={shown === "all" ? "There are no groups." : "No group is held."}>
      {shownSelect}
    </Table>
  );
}
