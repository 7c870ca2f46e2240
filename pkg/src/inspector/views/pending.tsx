import type { VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import type { Broker, PendingFilter, PendingMessage } from "../../index.js";
import { BlockerButton } from "../blocker.js";
import { type Bulk, outcomeOf } from "../bulk.js";
import { useInspection } from "../context.js";
import { ActionButton, Badge, KeyField, RunLink, Select, type Tone, useQueueChoice } from "../controls.js";
import { EditButton } from "../edit.js";
import { countdown, counted, quoted, shortId } from "../format.js";
import { BODY, KEY, type Column } from "../grid.js";
import { Running } from "../progress.js";
import { isSaga } from "../runs.js";
import { Table, type LiveSource } from "../table.js";

const STATES: Record<PendingMessage["state"], [name: string, tone: Tone]> = {
  ready: ["Ready", "good"],
  delayed: ["Delayed", "quiet"],
  retrying: ["Retrying", "warn"],
  failed: ["Failed", "bad"],
};
const STATE_CHOICES: [PendingMessage["state"] | "", string][] = [
  ["", "Any state"],
  ["ready", "Ready or blocked"],
  ["delayed", "Delayed"],
  ["retrying", "Retrying"],
  ["failed", "Failed"],
];
const GONE = "Nothing changed: the message is already done, or was cancelled or replaced.";
const HOLDS_DEPENDENTS = "Dependent messages go on hold.";
const STOPS_HANDLER =
  "A running handler is stopped: its signal aborts and its commit is refused. A server may still apply its request.";
const ENDS_BACKOFF = "This also ends the queue’s back-off, and any pause that a server asked for.";

const COLUMNS: Column<PendingMessage>[] = [
  KEY,
  { title: "State", width: 132, cell: badge },
  { title: "Attempts", width: 84, kind: "number extra", cell: (row) => row.attempts },
  { title: "Reason", width: 300, kind: "wide minor", cell: reason },
  { title: "Due", width: 104, kind: "minor", cell: (row) => countdown(row.dueAt) },
  { title: "Id", width: 96, kind: "mono extra", cell: (row) => shortId(row.messageId) },
  { ...BODY, width: 140 },
];

function badge(row: PendingMessage): VNode {
  const { key, messageId, state, running, blockedBy, lastError } = row;
  if (running) return <Running row={row} name={key === null ? shortId(messageId) : quoted(key)} />;
  if (state === "ready" && blockedBy !== null) return <Badge tone="quiet">Blocked</Badge>;
  if (state === "ready" && lastError !== null) return <Badge tone="warn">Waiting</Badge>;
  return <Badge tone={STATES[state][1]}>{STATES[state][0]}</Badge>;
}

function reason(
  { key, blockedBy, lastError }: PendingMessage,
  _: string,
  other: (id: string) => PendingMessage | undefined,
): string {
  if (blockedBy === null) return lastError ?? "–";
  const itsKey = other(blockedBy)?.key ?? key;
  const name = itsKey === null || itsKey === key ? shortId(blockedBy) : quoted(itsKey);
  return `Waits for ${name}${lastError === null ? "" : `. ${lastError}`}`;
}

/** With the key, the broker finds the message without reading the queue. */
const only = ({ key, messageId }: PendingMessage): PendingFilter => ({ key, messageId });
const idsOf = (rows: PendingMessage[]): string[] => rows.map((row) => row.messageId);
const canRetry = ({ state }: PendingMessage): boolean => state === "retrying" || state === "failed";

function effectOfRetry(row: PendingMessage): string {
  if (row.state !== "failed") return "It becomes ready at once.";
  return row.reason?.kind === "dependencyCancelled"
    ? "It will run although a message that it waited for was cancelled."
    : "It becomes ready at once, with a new set of attempts.";
}

async function cancel(broker: Broker, queue: string, row: PendingMessage): Promise<string> {
  if ((await broker.cancel(queue, only(row), { running: true })) > 0) return "Cancelled the message.";
  if ((await broker.pending(queue, only(row)).first()) === undefined) return GONE;
  // Only `enqueue` gives a message a key.
  return row.key === null ? "Not cancelled: it belongs to a dialog." : "Not cancelled: the message is still pending.";
}

async function retry(broker: Broker, queue: string, row: PendingMessage): Promise<string> {
  if ((await broker.retryNow(queue, only(row))) > 0) return "The message is ready again.";
  const current = await broker.pending(queue, only(row)).first();
  if (current === undefined) return GONE;
  return canRetry(current)
    ? "Not retried: its conversation is gone, it is unreadable, or a handler has it."
    : "The message was already ready.";
}

export function Pending(): VNode {
  const { broker, monitor, queues, place } = useInspection();
  const [queue, queueSelect] = useQueueChoice(({ ready }) => ready);
  const [key, setKey] = useState(place.exactKey ?? "");
  const [state, setState] = useState<PendingMessage["state"] | "">(place.state ?? "");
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

  const actions = (row: PendingMessage, whole: PendingMessage | undefined): VNode => (
    <>
      {canRetry(row) && (
        <ActionButton
          key="retry"
          label="Retry now"
          question="Retry this message now?"
          run={() => retry(broker, queue, row)}
          consequence={`${effectOfRetry(row)} ${ENDS_BACKOFF}`}
        />
      )}
      {row.state === "failed" && <EditButton key="edit" queue={queue} messageId={row.messageId} whole={whole} />}
      <ActionButton
        key="cancel"
        label="Cancel message"
        question="Cancel this message?"
        isDestructive
        run={() => cancel(broker, queue, row)}
        consequence={`It is deleted, unless it belongs to a dialog. ${STOPS_HANDLER} ${HOLDS_DEPENDENTS} This can’t be undone.`}
      />
      {row.blockedBy !== null && (
        <BlockerButton key={row.blockedBy} queue={queue} ownKey={row.key} blockedBy={row.blockedBy} />
      )}
    </>
  );

  // `hook` leaves delayed messages. One that falls due meanwhile is in the queue, so that is changed last.
  async function cancelAll(rows: PendingMessage[]): Promise<string> {
    const delayed = rows.filter((row) => row.state === "delayed");
    const early = await Promise.all(delayed.map((row) => broker.delayed.cancel(row.messageId)));
    const count =
      early.filter(Boolean).length + (await monitor.hook.changePending(queue, filter, idsOf(rows), "cancel"));
    return outcomeOf("Cancelled", count, rows.length, "The rest belong to a dialog, or had changed meanwhile.");
  }
  const bulkRetry: Bulk<PendingMessage> = {
    verb: "Retry",
    applies: (row) => canRetry(row) || row.reason?.kind === "paused" || row.reason?.kind === "outage",
    consequence: `Those are the ones that have failed or wait for a retry. They become ready. ${ENDS_BACKOFF}`,
    run: async (rows) =>
      `Made ${counted(await monitor.hook.changePending(queue, filter, idsOf(rows), "retry"), "message")} ready.`,
  };
  const bulkCancel: Bulk<PendingMessage> = {
    verb: "Cancel",
    isDestructive: true,
    consequence: `They are deleted, except those of dialogs. ${STOPS_HANDLER} ${HOLDS_DEPENDENTS} This can’t be undone.`,
    run: cancelAll,
  };

  const hasRuns = isSaga(queues, queue);
  const withKey = key === "" ? "" : ` with the key ${quoted(key)}`;
  const chosen = state === "" ? withKey : `${withKey} in the state “${state}”`;
  return (
    <Table
      noun="pending message"
      source={source}
      columns={COLUMNS}
      actions={hasRuns ? (row) => <RunLink saga={queue} id={row.key} /> : actions}
      bulk={hasRuns ? [bulkRetry] : [bulkRetry, bulkCancel]}
      empty={`“${queue}” has no pending messages${chosen}.`}
    >
      <KeyField value={key} onChange={setKey} />
      {queueSelect}
      <Select
        label="State"
        value={state}
        options={STATE_CHOICES}
        onChange={(value) => setState(value as typeof state)}
      />
    </Table>
  );
}
