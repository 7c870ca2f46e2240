import { useMemo } from "preact/hooks";
import { Age, Id } from "../cells.js";
import { useInspection } from "../context.js";
import { Badge, GoButton, useOrder, useSelect } from "../controls.js";
import { listConversations, SEARCHED, servicesOf, statePreviews, type Conversation } from "../conversations.js";
import { Drops } from "../drops.js";
import type { Column } from "../grid.js";
import { Table, type LiveSource } from "../table.js";
import { isStuck, waitOf, WAITS, type Wait } from "../waits.js";

interface Row {
  state: Wait[0];
  waitsFor: string;
  groupState: string;
  from: string;
  to: string;
  key: string | null;
  contract: string;
  createdAt: Date;
  conversationId: string;
  /** Of the sides that are here, the initiator first, with spaces between them. */
  handles: string;
  groups: string;
  endpointStates: string;
}

/** In milliseconds. */
const AGES = [["", "Any age"], ["60000", "Over a minute"], ["3600000", "Over an hour"], ["86400000", "Over a day"]] as const;
const STATES = [["", "Any state"], ["stuck", "Stuck"], ...Object.keys(WAITS).filter((word) => !word.startsWith("Ended")).map((word) => [word, word] as const)] as const;

const timelineOf = ({ handles }: Row) => ({ conversation: handles.split(" ")[0] ?? "" });

const COLUMNS: Column<Row>[] = [
  { title: "Conversation", width: 170, kind: "wide", cell: (row) => <GoButton isInGrid view="Conversations" timeline={timelineOf(row)}>{`${row.from} → ${row.to}`}</GoButton> },
  { title: "State", width: 124, cell: ({ state }) => <Badge tone={WAITS[state]}>{state}</Badge> },
  { title: "Waits for", width: 300, kind: "wide grow minor", cell: (row) => row.waitsFor.replace(/^It waits for /, "") },
  { title: "Group state, key or id", width: 260, kind: "mono extra", cell: (row) => row.groupState || <Id>{row.key ?? row.conversationId}</Id> },
  { title: "Age", width: 72, kind: "number", cell: (row) => <Age since={row.createdAt} /> },
];

function rowOf(conversation: Conversation, [state, waitsFor]: Wait, previews: Map<string, string>): Row {
  const [from, to] = servicesOf(conversation);
  const { key, contract, createdAt, conversationId } = conversation.sides[0].endpoint;
  const each = (field: "conversationHandle" | "conversationGroupId" | "state") => conversation.sides.map(({ endpoint }) => endpoint[field]).join(" ");
  const groupState = conversation.sides.map(({ endpoint }) => previews.get(endpoint.conversationGroupId)).filter(Boolean).join(" ");
  return {
    state, waitsFor, groupState, from, to, key, contract, createdAt: new Date(createdAt), conversationId,
    handles: each("conversationHandle"), groups: each("conversationGroupId"), endpointStates: each("state"),
  };
}

export function Conversations() {
  const { broker, monitor, go } = useInspection();
  const [state, stateSelect] = useSelect("state", "State", STATES);
  const [minimumAge, ageSelect] = useSelect("age", "Age", AGES);
  const [reverse, orderSelect] = useOrder();
  const source = useMemo<LiveSource<Row>>(() => ({
    async *rows() {
      const all = await listConversations(broker, monitor.hook, minimumAge ? { createdBefore: Date.now() - Number(minimumAge) } : {});
      const failures = await monitor.failures.read();
      const previews = await statePreviews(monitor.hook, all);
      for (const conversation of all) {
        const wait = waitOf(conversation, failures, monitor);
        if (state === "" || state === wait[0] || (state === "stuck" && isStuck(wait[0]))) yield rowOf(conversation, wait, previews);
      }
    },
    key: (row) => row.conversationId,
    compare: (one, other) => (Number(one.createdAt) - Number(other.createdAt)) * (reverse ? -1 : 1),
    isAffected: () => true,
    // Handlers and routes come and go, and conversations reach an age, without any commit.
    isVolatile: true,
  }), [state, minimumAge, reverse]);

  return (
    <>
      <Drops />
      <Table noun="conversation" source={source} columns={COLUMNS} actions={(row) => <GoButton view="Conversations" timeline={timelineOf(row)}>Show timeline</GoButton>}
        onOpen={(row) => go({ view: "Conversations", timeline: timelineOf(row) })} searched={SEARCHED}
        empty={`There are no ${state || minimumAge ? "such" : "open"} conversations. Archive has those that ended with archive: true.`}>
        {stateSelect}
        {ageSelect}
        {orderSelect}
      </Table>
    </>
  );
}
