import type { VNode } from "preact";
import { useMemo } from "preact/hooks";
import { type Broker, type PendingFilter, type PendingMessage, SystemMessage } from "../../broker/index.js";
import { BlockerButton } from "../blocker.js";
import { type Bulk, outcomeOf } from "../bulk.js";
import { Countdown, Id } from "../cells.js";
import { useInspection } from "../context.js";
import { ActionButton, Badge, GoButton, RunLink, type Tone, useField, useQueueChoice, useSelect } from "../controls.js";
import { EditButton } from "../edit.js";
import { isSystemType, quotedId, shortId } from "../format.js";
import { attemptsColumn, BODY, KEY, type Column } from "../grid.js";
import { Running } from "../progress.js";
import { returnable, useWhyNoReturn } from "../returnable.js";
import { isSaga } from "../runs.js";
import { EndSeriesButton, seriesText } from "../series.js";
import { Table, type LiveSource } from "../table.js";
import { OWN_STORE } from "./delayed.js";

const STATES: Record<PendingMessage["state"], [name: string, tone: Tone]> = {
  ready: ["Ready", "good"],
  delayed: ["Delayed", "quiet"],
  retrying: ["Retrying", "warn"],
  failed: ["Failed", "bad"],
};
const STATE_CHOICES = [
  ["", "Any state"],
  ["ready", "Ready, running or waiting"],
  ["delayed", "Delayed or series"],
  ["retrying", "Retrying"],
  ["failed", "Failed or on hold"],
] as const;
const GONE = "Nothing changed: the message is already done, or was cancelled or replaced.";
const CHANGED = "A message that has changed meanwhile is left as it is.";
const HOLDS_DEPENDENTS = "Dependent messages go on hold.";
const STOPS_HANDLER =
  "A running handler is stopped: its signal aborts and its commit is refused. A server may still apply its request.";
const CANCELS = `${STOPS_HANDLER} ${HOLDS_DEPENDENTS} This can’t be undone.`;
const ENDS_BACKOFF = "This also ends the queue’s back-off, and any pause that a server asked for.";

const columnsOf = (hasRuns: boolean): Column<PendingMessage>[] => [
  KEY,
  { title: "State", width: 132, cell: badge },
  attemptsColumn<PendingMessage>(() => hasRuns),
  { title: "Reason", width: 300, kind: "wide minor", cell: reason },
  { title: "Due", width: 104, kind: "minor", cell: (row) => <Countdown until={row.dueAt} /> },
  { title: "Id", width: 96, kind: "mono extra", cell: (row) => <Id>{row.messageId}</Id> },
  { ...BODY, width: 140 },
];

/** Undefined unless the row is the next occurrence of a series. */
const seriesOf = ({ state, repeat, dueAt }: PendingMessage): string | undefined =>
  state === "delayed" && repeat !== null && dueAt !== null ? seriesText(repeat, dueAt) : undefined;

function badge(row: PendingMessage): VNode {
  const { key, messageId, state, running, blockedBy, lastError } = row;
  if (running)
    return (
      <Running row={row} name={key === null ? shortId(messageId) : quotedId(key)}>
        <Badge tone="good">Running</Badge>
      </Running>
    );
  if (row.onHold) return <Badge tone="bad">On hold</Badge>;
  if (seriesOf(row)) return <Badge tone="quiet">Series</Badge>;
  if (state === "ready" && blockedBy !== null) return <Badge tone="quiet">Blocked</Badge>;
  if (state === "ready" && lastError !== null) return <Badge tone="warn">Waiting</Badge>;
  return <Badge tone={STATES[state][1]}>{STATES[state][0]}</Badge>;
}

function reason(row: PendingMessage): string {
  const { blockedBy, lastError, after } = row;
  if (blockedBy === null) return lastError ?? seriesOf(row) ?? "–";
  const awaited = after.find(({ messageIds }) => messageIds.includes(blockedBy));
  const name = awaited === undefined ? shortId(blockedBy) : quotedId(awaited.key);
  return `Waits for ${name}${lastError === null ? "" : `. ${lastError}`}`;
}

/** With the key, the broker finds the message without reading the queue. */
const only = ({ key, messageId }: PendingMessage): PendingFilter => ({ key, messageId });
const idsOf = (rows: PendingMessage[]): string[] => rows.map((row) => row.messageId);
const canRetry = ({ state }: PendingMessage): boolean => state === "retrying" || state === "failed";
const isEnqueued = (row: PendingMessage): boolean => row.conversationHandle === null;

/** Undefined if `cancel` would leave it. Of a dialog it takes only a timer, an end or an Error whose handler has failed. */
function effectOfCancel(row: PendingMessage): string | undefined {
  if (row.repeat !== null) return `Only this occurrence is deleted, and its series goes on. ${CANCELS}`;
  if (isEnqueued(row)) return `It is deleted. ${CANCELS}`;
  if (!isSystemType(row.messageTypeName) || !(row.onHold || row.state === "retrying")) return undefined;
  return row.messageTypeName === SystemMessage.DialogTimer
    ? "The timer is deleted without being handled. This can’t be undone."
    : "This side of the conversation ends, and no handler gets the message. This can’t be undone.";
}

function effectOfRetry(row: PendingMessage): string {
  if (row.state !== "failed") return "It becomes ready at once.";
  return row.reason?.kind === "dependencyCancelled"
    ? "It will run although a message that it waited for was cancelled."
    : "It becomes ready at once, with a new set of attempts.";
}

async function cancel(broker: Broker, queue: string, row: PendingMessage): Promise<string> {
  if ((await broker.cancel(queue, only(row), { running: true })) > 0) return "Cancelled the message.";
  if ((await broker.pending(queue, only(row)).first()) === undefined) return GONE;
  return "Not cancelled: the message has changed meanwhile, or a handler has it.";
}

async function retry(broker: Broker, queue: string, row: PendingMessage): Promise<string> {
  if ((await broker.retryNow(queue, only(row))) > 0) return "The message is ready again.";
  const current = await broker.pending(queue, only(row)).first();
  if (current === undefined) return GONE;
  return canRetry(current)
    ? "Not retried: its conversation is gone, it is unreadable, or a handler has it."
    : "The message was already ready.";
}

interface ButtonsProps {
  queue: string;
  row: PendingMessage;
  whole: PendingMessage | undefined;
}

function PendingButtons({ queue, row, whole }: ButtonsProps): VNode {
  const { broker } = useInspection();
  const { messageId, messageTypeName, conversationHandle: conversation } = row;
  const whyNoReturn = useWhyNoReturn(row);
  const series = seriesOf(row);
  const cancelling = effectOfCancel(row);
  return (
    <>
      <ActionButton
        label="Retry now"
        whyNot={canRetry(row) ? whyNoReturn : "It has not failed, and waits for no retry."}
        question="Retry this message now?"
        run={() => retry(broker, queue, row)}
        consequence={`${effectOfRetry(row)} ${ENDS_BACKOFF}`}
      />
      <EditButton
        whyNot={row.state === "failed" ? whyNoReturn : "Only a failed message can be edited."}
        queue={queue}
        messageId={messageId}
        messageTypeName={messageTypeName}
        whole={whole}
      />
      {series && row.key !== null ? (
        <EndSeriesButton queue={queue} seriesKey={row.key} />
      ) : (
        <ActionButton
          label="Cancel message"
          whyNot={
            cancelling === undefined &&
            "A message of a dialog can’t be cancelled. Its timeline can end the conversation."
          }
          question="Cancel this message?"
          isDestructive
          run={() => cancel(broker, queue, row)}
          consequence={cancelling ?? ""}
        />
      )}
      {series && <span class="note">{series}</span>}
      {conversation !== null && (
        <GoButton key="timeline" view="Conversations" timeline={{ conversation }} selected={messageId}>
          Show timeline
        </GoButton>
      )}
      {row.blockedBy !== null && (
        <BlockerButton key={row.blockedBy} queue={queue} ownKey={row.key} blockedBy={row.blockedBy} />
      )}
    </>
  );
}

export function Pending(): VNode {
  const { broker, monitor, queues } = useInspection();
  const [queue, queueSelect] = useQueueChoice(({ ready }) => ready);
  const [key, keyField] = useField("exactKey", "Exact key");
  const [state, stateSelect] = useSelect("state", "State", STATE_CHOICES);
  const filter: PendingFilter = { ...(key !== "" && { key }), ...(state !== "" && { state }) };
  const source = useMemo<LiveSource<PendingMessage>>(
    () => ({
      rows: () => broker.pending(queue, filter),
      near: (row) => broker.pending(queue, only(row)),
      key: (row) => row.messageId,
      isAffected: (change) => change.delayed || change.queues.includes(queue),
      // `running` ends when a tab closes. A search for one state may read the whole queue, so it is not repeated.
      isVolatile: state === "" || state === "ready",
    }),
    [queue, key, state],
  );

  // `hook` leaves delayed messages. One that falls due meanwhile is in the queue, so that is changed last.
  async function cancelAll(rows: PendingMessage[]): Promise<string> {
    const delayed = rows.filter((row) => row.state === "delayed");
    const early = await Promise.all(delayed.map((row) => broker.delayed.cancel(row.messageId)));
    const count =
      early.filter(Boolean).length + (await monitor.hook.changePending(queue, filter, idsOf(rows), "cancel"));
    return outcomeOf("Cancelled", count, rows.length, CHANGED);
  }
  const bulkRetry: Bulk<PendingMessage> = {
    verb: "Retry",
    applies: (row) => canRetry(row) || row.reason?.kind === "paused" || row.reason?.kind === "outage",
    consequence: `They become ready. ${ENDS_BACKOFF}`,
    leftOut:
      "Only messages that have failed or wait for a retry are retried, and only if they can return to their queue.",
    narrow: (rows) => returnable(monitor.hook, rows),
    async run(rows): Promise<string> {
      const count = await monitor.hook.changePending(queue, filter, idsOf(rows), "retry");
      // One that only waits for its server is not counted, but its pause has ended.
      const wanted = rows.filter(canRetry).length;
      return wanted + count === 0 ? "Ended the queue’s pauses." : outcomeOf("Retried", count, wanted, CHANGED);
    },
  };
  const bulkCancel: Bulk<PendingMessage> = {
    verb: "Cancel",
    isDestructive: true,
    applies: isEnqueued,
    consequence: `They are deleted. A series ends if its next occurrence is among them. ${CANCELS}`,
    leftOut: "Messages of dialogs are left out. A dialog’s timeline can end its conversation.",
    run: cancelAll,
  };

  const hasRuns = isSaga(queues, queue);
  const withKey = key === "" ? "" : ` with the key ${quotedId(key)}`;
  const chosen = state === "" ? withKey : `${withKey} in this state`;
  return (
    <Table
      noun="pending message"
      source={source}
      columns={columnsOf(hasRuns)}
      queue={queue}
      actions={(row, whole) =>
        hasRuns ? <RunLink saga={queue} id={row.key} /> : <PendingButtons queue={queue} row={row} whole={whole} />
      }
      bulk={hasRuns ? [bulkRetry] : [bulkRetry, bulkCancel]}
      empty={`This page finds no pending messages${chosen} in “${queue}”. ${hasRuns ? "A run that waits for a signal has none, and is listed in Sagas." : OWN_STORE}`}
    >
      {keyField}
      {queueSelect}
      {stateSelect}
    </Table>
  );
}
