import type { VNode } from "preact";
import { useMemo } from "preact/hooks";
import { type Message, SystemMessage } from "../../broker/index.js";
import { Age, Countdown, Id } from "../cells.js";
import { useInspection } from "../context.js";
import { Badge, GoButton, useOrder, useQueueChoice, useSelect } from "../controls.js";
import { conversationsOf, PAGE, type Side } from "../conversations.js";
import { typeName } from "../format.js";
import { attemptsColumn, BODY, type Column } from "../grid.js";
import { FAILED_HEADER, type Monitor } from "../monitor.js";
import { isSaga } from "../runs.js";
import { Table, type LiveSource } from "../table.js";

/** By `Message.status`. */
const STATUSES = ["Received", "Ready", "Incomplete", "Sent"] as const;
const STATUS_CHOICES = [["", "Any status"], ["0", "Received"], ["1", "Ready, blocked or failed"], ["2", "Incomplete"], ["3", "Sent"]] as const;
/** These pass a failed message. */
const URGENT: string[] = [SystemMessage.DialogTimer, SystemMessage.Error];

/** A symbol, so that the details and downloads leave it out. */
const SIDE: unique symbol = Symbol("side");
/** Only the first row of a conversation records that it waits, so an unread row comes with its side. */
type Row = Message & { [SIDE]?: Side | undefined };

const columnsOf = (queue: string, monitor: Monitor): Column<Row>[] => [
  { title: "Order", width: 76, kind: "number minor", cell: (row) => row.queuingOrder },
  { title: "Status", width: 104, cell: (row) => status(row, monitor.holds.in(queue).has(row.messageId)) },
  { title: "Type", width: 120, kind: "minor", cell: (row) => typeName(row.messageTypeName) },
  { title: "Key or handle", width: 120, kind: "mono extra", cell: (row) => <Id>{row.key ?? row.conversationHandle}</Id> },
  BODY,
  attemptsColumn<Row>(() => isSaga(monitor.snapshot?.queues ?? [], queue)),
  { title: "Retry", width: 100, kind: "number extra", cell: (row) => <Countdown until={row.retryAt} /> },
  { title: "Age", width: 80, kind: "number", cell: (row) => <Age since={row.messageEnqueueTime} /> },
];

/** The monitor learns of a hold only after a search, but it also knows those that have no error. */
function status(row: Row, isKnownHold: boolean): VNode {
  const side = row[SIDE];
  if (row.status !== 1) return <Badge tone="quiet">{STATUSES.at(row.status)}</Badge>;
  if (row.retryAt) return <Badge tone="warn">Retrying</Badge>;
  if (isKnownHold || (side?.isOnHold && row.lastError !== null)) return <Badge tone="bad">On hold</Badge>;
  if (FAILED_HEADER in row.headers) return <Badge tone="bad">Failed</Badge>;
  const isBehind = (side?.isOnHold || side?.handling?.retryAt) && !URGENT.includes(row.messageTypeName);
  return isBehind || side?.isBlocked ? <Badge tone="quiet">Blocked</Badge> : <Badge tone="good">Ready</Badge>;
}

async function* withSides({ hook }: Monitor, rows: AsyncIterable<Message>): AsyncGenerator<Row> {
  const page: Message[] = [];
  async function completed(): Promise<Row[]> {
    const handles = new Set(page.filter((row) => row.status === 1).map((row) => row.conversationHandle));
    const found = (await conversationsOf(hook, [...handles])).flatMap((conversation) => conversation?.sides ?? []);
    const sides = new Map(found.map((side) => [side.endpoint.conversationHandle, side]));
    return page.splice(0).map((row) => ({ ...row, [SIDE]: sides.get(row.conversationHandle) }));
  }
  for await (const row of rows) if (page.push(row) === PAGE) yield* await completed();
  yield* await completed();
}

export function Messages() {
  const { broker, monitor } = useInspection();
  const [queue, queueSelect] = useQueueChoice(({ ready, retained }) => ready + retained);
  const [wanted, statusSelect] = useSelect("state", "Status", STATUS_CHOICES);
  const [reverse, orderSelect] = useOrder();
  const source = useMemo<LiveSource<Row>>(() => {
    const filter = wanted === "" ? {} : { status: Number(wanted) as Message["status"] };
    return {
      rows: () => withSides(monitor, broker.select(queue, { ...filter, reverse })),
      count: () => broker.count(queue, filter),
      near: (row) => broker.select(queue, { after: row.queuingOrder - 1, limit: 1 }),
      key: (row) => String(row.queuingOrder),
      isAffected: (change) => change.queues.includes(queue),
    };
  }, [queue, wanted, reverse]);

  return (
    <Table noun="message" source={source} columns={columnsOf(queue, monitor)} queue={queue} empty={`“${queue}” has no ${wanted === "" ? "" : "such "}messages.`}
      actions={(row) => (FAILED_HEADER in row.headers
        ? <GoButton view="Errors" search={row.messageId} selected={row.conversationHandle + row.messageId}>Show in Errors</GoButton>
        : <GoButton view="Conversations" timeline={{ conversation: row.conversationHandle }} selected={row.messageId}>Show timeline</GoButton>)}>
      {queueSelect}
      {statusSelect}
      {orderSelect}
    </Table>
  );
}
