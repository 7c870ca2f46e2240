import type { VNode } from "preact";
import { useLayoutEffect, useMemo, useState } from "preact/hooks";
import type { Broker, Message } from "../../broker/index.js";
import { useInspection } from "../context.js";
import { Badge, GoButton, useOrder, useQueueChoice, useSelect } from "../controls.js";
import { age, countdown, shortId, typeName } from "../format.js";
import { BODY, type Column } from "../grid.js";
import { FAILED_HEADER } from "../monitor.js";
import { Table, type LiveSource } from "../table.js";

/** By `Message.status`. */
const STATUSES = ["Received", "Ready", "Incomplete", "Sent"] as const;

const columnsOf = (queue: string): Column<Message>[] => [
  { title: "Order", width: 76, kind: "number minor", cell: (row) => row.queuingOrder },
  { title: "Status", width: 104, cell: (row) => <Status queue={queue} row={row} /> },
  { title: "Type", width: 120, kind: "minor", cell: (row) => typeName(row.messageTypeName) },
  { title: "Key or handle", width: 120, kind: "mono extra", cell: (row) => row.key ?? shortId(row.conversationHandle) },
  BODY,
  { title: "Attempts", width: 84, kind: "number extra", cell: (row) => row.attempts },
  { title: "Retry", width: 100, kind: "number extra", cell: (row) => countdown(row.retryAt) },
  { title: "Age", width: 80, kind: "number", cell: (row) => age(row.messageEnqueueTime) },
];

type First = Pick<Message, "conversationHandle" | "messageId" | "retryAt"> & { isBlocked: boolean } | undefined;
/** Running lookups, which the rows of one conversation share. */
const lookups = new Map<string, Promise<First>>();

/** Only `pending` knows about `after`. Without a key, asking it would read the whole queue. */
async function isBlocked(broker: Broker, queue: string, { key, messageId }: Message): Promise<boolean> {
  if (key === null || queue === "error") return false;
  for await (const row of broker.pending(queue, { key })) if (row.messageId === messageId) return row.blockedBy !== null;
  return false;
}

function firstOf(broker: Broker, queue: string, conversation: string): Promise<First> {
  const lookup = lookups.get(conversation) ?? broker.select(queue, { conversation, status: 1 }).first()
    .then(async (row) => row && { conversationHandle: conversation, messageId: row.messageId, retryAt: row.retryAt, isBlocked: await isBlocked(broker, queue, row) })
    // It fails if the conversation has just ended, and then its rows leave the list.
    .catch(() => undefined)
    .finally(() => lookups.delete(conversation));
  lookups.set(conversation, lookup);
  return lookup;
}

/** Only the first row of a conversation records that it waits, so each row in sight looks that one up. */
function Status({ queue, row }: { queue: string; row: Message }): VNode {
  const { broker, monitor } = useInspection();
  const [first, setFirst] = useState<First>();
  useLayoutEffect(() => {
    if (row.status === 1) void firstOf(broker, queue, row.conversationHandle).then(setFirst);
  }, [row]);
  const onHold = monitor.holds.in(queue);
  if (row.status === 1 && onHold.has(row.messageId)) return <Badge tone="bad">On hold</Badge>;
  const hasFirst = row.status === 1 && first?.conversationHandle === row.conversationHandle;
  const isBehind = hasFirst && first.messageId !== row.messageId && (first.retryAt !== null || onHold.has(first.messageId));
  if (isBehind || (hasFirst && first.isBlocked)) return <Badge tone="quiet">Blocked</Badge>;
  return row.retryAt ? <Badge tone="warn">Retrying</Badge> : <Badge tone={row.status === 1 ? "good" : "quiet"}>{STATUSES.at(row.status)}</Badge>;
}

export function Messages() {
  const { broker } = useInspection();
  const [queue, queueSelect] = useQueueChoice(({ ready, retained }) => ready + retained);
  const [wanted, statusSelect] = useSelect("state", "Status", [["", "Any status"], ...STATUSES.map((name, index) => [String(index), name] as const)]);
  const [reverse, orderSelect] = useOrder();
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
    <Table noun="message" source={source} columns={columnsOf(queue)} empty={`“${queue}” has no ${wanted === "" ? "" : "such "}messages.`}
      actions={(row) => (FAILED_HEADER in row.headers
        ? <GoButton view="Errors" search={row.messageId} selected={row.conversationHandle + row.messageId}>Show in Errors</GoButton>
        : <GoButton view="Conversations" timeline={{ conversation: row.conversationHandle }} selected={row.messageId}>Show timeline</GoButton>)}>
      {queueSelect}
      {statusSelect}
      {orderSelect}
    </Table>
  );
}
