import { useLayoutEffect, useMemo, useState } from "preact/hooks";
import type { FailedMessage, QueueInfo } from "../../broker/index.js";
import { BulkButton, outcomeOf, type Bulk } from "../bulk.js";
import { Age } from "../cells.js";
import { useInspection } from "../context.js";
import { ActionButton, Badge, GoButton, RunLink, useQueueSelect, useSelect } from "../controls.js";
import { EditButton } from "../edit.js";
import { isOnHold, type Failure } from "../failures.js";
import { counted, errorText, isUuid, number, quoted } from "../format.js";
import { attemptsColumn, BODY, KEY, type Column } from "../grid.js";
import type { Monitor } from "../monitor.js";
import { returnable, useWhyNoReturn } from "../returnable.js";
import { isSaga } from "../runs.js";
import { Table, type LiveSource } from "../table.js";

type Cause = Pick<Failure, "failedQueue" | "exceptionType" | "exceptionMessage">;
/** The failed messages that have one cause. The time and the stack trace are those of the last. */
type ErrorGroup = Cause & Pick<Failure, "timeOfFailure" | "stackTrace"> & { count: number };

/** A dialog's message that could not be sent has its sender's handle for a queue. */
const sourceOf = ({ failedQueue }: Cause) => (isUuid(failedQueue) ? "(sending)" : failedQueue);

const SOURCE: Column<Cause> = { title: "Source", width: 96, kindWithRequests: "minor", cell: sourceOf };
const ERROR: Column<Cause> = { title: "Error", width: 280, kind: "wide", cell: (row) => row.exceptionMessage };
const KIND: Column<Cause> = { title: "Kind", width: 160, kind: "extra", cell: (row) => row.exceptionType };
const FAILED: Column<Pick<Failure, "timeOfFailure">> = { title: "Failed", width: 110, kind: "number minor", cell: (row) => <><Age since={row.timeOfFailure} /> ago</> };
const KEPT: Column<FailedMessage> = {
  title: "State", width: 112, kind: "minor", cell: (row) => (isOnHold(row) ? <Badge tone="bad">On hold</Badge> : <Badge tone="quiet">Error queue</Badge>),
};

const columnsOf = (queues: QueueInfo[]): Column<FailedMessage>[] => [
  SOURCE, KEPT, { ...KEY, width: 96 }, ERROR, KIND, { ...BODY, kind: "wide mono minor" },
  attemptsColumn<FailedMessage>((row) => isSaga(queues, row.failedQueue)), FAILED,
];
const GROUP_COLUMNS: Column<ErrorGroup>[] = [
  SOURCE, { ...ERROR, kind: "wide grow" }, KIND, { title: "Messages", width: 84, kind: "number", cell: (row) => number(row.count) }, { ...FAILED, title: "Last failed" },
];

const causeOf = (row: Cause) => JSON.stringify([sourceOf(row), row.exceptionType, row.exceptionMessage]);

type Target = Pick<Failure, "messageId" | "timeOfFailure" | "failedQueue" | "conversationHandle">;

/** The time spares a message that was retried meanwhile and has failed again. */
function change({ hook }: Monitor, rows: Target[], action: "retry" | "discard") {
  const last = rows.reduce((latest, row) => Math.max(latest, Number(row.timeOfFailure)), 0);
  return hook.changeFailed(rows.map((row) => row.messageId), last + 1, action);
}

function actionsOf(monitor: Monitor): [retry: Bulk<Target>, discard: Bulk<Target>] {
  return [{
    verb: "Retry", consequence: "A retried message returns to where it failed, ahead of the other messages there.",
    leftOut: "Messages that can’t return, as when their conversation or queue is gone, are left out.",
    narrow: (rows) => returnable(monitor.hook, rows),
    run: async (rows) => outcomeOf("Retried", await change(monitor, rows, "retry"), rows.length,
      "A message can’t return if its conversation or queue is gone, if it is unreadable, or if it has left the error queue."),
  }, {
    verb: "Discard", consequence: "A discarded message is deleted. Its sender is not told, so a conversation that needs a reply goes on waiting. This can’t be undone.", isDestructive: true,
    leftOut: "Stuck runs of sagas are left out. Abandon those in Sagas.",
    applies: (row) => !isSaga(monitor.snapshot?.queues ?? [], row.failedQueue),
    run: async (rows) => outcomeOf("Discarded", await change(monitor, rows, "discard"), rows.length, "A message that has changed meanwhile is left as it is."),
  }];
}

export function FailedButtons({ row, whole }: { row: Omit<FailedMessage, "body">; whole: { body?: unknown } | undefined }) {
  const [retry, discard] = actionsOf(useInspection().monitor);
  const whyNot = useWhyNoReturn(row);
  return (
    <>
      <ActionButton label="Retry" whyNot={whyNot} question="Retry this message?" consequence={retry.consequence} run={() => retry.run([row])} />
      <EditButton whyNot={whyNot} queue={row.failedQueue} messageId={row.messageId} messageTypeName={row.messageTypeName} whole={whole} />
      <ActionButton label="Discard" question="Discard this message?" consequence={discard.consequence} isDestructive run={() => discard.run([row])} />
    </>
  );
}

/** A message on hold is still in its dialog. In the error queue, only its lane knows the dialog where it has failed. */
function SourceLink({ row }: { row: FailedMessage }) {
  const { monitor, queues, say } = useInspection();
  const [failedAt, setFailedAt] = useState<string | null>();
  useLayoutEffect(() => {
    monitor.hook.conversations([row.conversationHandle]).then(([own]) => setFailedAt(own?.isLane === false ? row.conversationHandle : own?.failedAt), (error) => say(errorText(error)));
  }, [row.conversationHandle]);
  if (failedAt) return <GoButton view="Conversations" timeline={{ conversation: failedAt }} selected={row.messageId}>Show timeline</GoButton>;
  if (failedAt === undefined || !queues.some(({ name }) => name === row.failedQueue)) return null;
  return <GoButton view="Pending" queue={row.failedQueue} exactKey={row.key ?? ""} selected={row.messageId}>Show pending</GoButton>;
}

export function Errors() {
  const { broker, monitor, queues } = useInspection();
  const [queue, queueSelect] = useQueueSelect("Queue", queues, { all: "All queues" });
  const [grouping, groupingSelect] = useSelect("grouping", "Grouping", [["", "Each message"], ["cause", "By queue and error"]]);
  // `delayedDelivery.errorQueue` can make any queue an error queue.
  const isAffected: LiveSource<unknown>["isAffected"] = (change) => change.queues.length > 0;
  const messages = useMemo<LiveSource<FailedMessage>>(() => ({
    rows: () => broker.failed(queue === "" ? {} : { failedQueue: queue }),
    ...(queue === "" && { count: async () => (await broker.stats()).failed }),
    key: (row) => row.conversationHandle + row.messageId,
    isAffected,
  }), [queue]);
  const groups = useMemo<LiveSource<ErrorGroup>>(() => ({
    async *rows() {
      const found = new Map<string, ErrorGroup>();
      for (const row of (await monitor.failures.read()).all) {
        const known = found.get(causeOf(row));
        const { failedQueue, exceptionType, exceptionMessage, stackTrace, timeOfFailure } = known && known.timeOfFailure > row.timeOfFailure ? known : row;
        const count = (known?.count ?? 0) + 1;
        if (queue === "" || queue === failedQueue) found.set(causeOf(row), { failedQueue, exceptionType, exceptionMessage, stackTrace, timeOfFailure, count });
      }
      yield* found.values();
    },
    key: causeOf,
    compare: (one, other) => other.count - one.count,
    isAffected,
  }), [queue]);

  /** Only Abandon gives up on a stuck run. */
  function bulkFor(failedQueue: string) {
    const [retry, discard] = actionsOf(monitor);
    return isSaga(queues, failedQueue) ? [retry] : [retry, discard];
  }

  function groupActions(group: ErrorGroup) {
    async function* rows() {
      yield* (await monitor.failures.read()).all.filter((row) => causeOf(row) === causeOf(group));
    }
    return bulkFor(group.failedQueue).map((bulk) => <BulkButton key={bulk.verb} bulk={bulk} noun="failed message" scope="group" rows={rows} />);
  }

  const empty = queue === "" ? "There are no failed messages." : `${quoted(queue)} has no failed messages.`;
  const filters = <>{queueSelect}{groupingSelect}</>;
  const holds = queues.filter(({ onHold }) => onHold > 0).map(({ name, onHold }) => (
    <GoButton key={name} view="Pending" queue={name} state="failed">{`${counted(onHold, "message")} on hold in “${name}”`}</GoButton>
  ));
  const notes = holds.length > 0 && <div class="buttons">{holds}</div>;
  return grouping === "cause" ? <Table noun="error group" source={groups} columns={GROUP_COLUMNS} queue={queue} actions={groupActions} searched="the columns except running times" empty={empty} notes={notes}>{filters}</Table> : (
    <Table<FailedMessage> noun="failed message" source={messages} columns={columnsOf(queues)} queue={queue} bulk={bulkFor(queue)} empty={empty} notes={notes}
      actions={(row, whole) => (isSaga(queues, row.failedQueue)
        ? <RunLink saga={row.failedQueue} id={row.key} />
        : <><FailedButtons row={row} whole={whole} /><SourceLink row={row} /></>)}>
      {filters}
    </Table>
  );
}
