import { useMemo } from "preact/hooks";
import type { FailedFilter, FailedMessage } from "../../index.js";
import { useInspection } from "../context.js";
import { ActionButton, GoButton } from "../controls.js";
import { age, counted } from "../format.js";
import { BODY, KEY, type Column } from "../grid.js";
import { Table, type LiveSource } from "../table.js";

const COLUMNS: Column<FailedMessage>[] = [
  { title: "Source", width: 110, kindWithRequests: "minor", cell: (row) => row.failedQueue },
  { ...KEY, kind: "mono minor" },
  { title: "Error", width: 280, kind: "wide", cell: (row) => row.exceptionMessage },
  { title: "Kind", width: 160, kind: "extra", cell: (row) => row.exceptionType },
  { ...BODY, kind: "wide mono minor" },
  { title: "Attempts", width: 84, kind: "number extra", cell: (row) => row.attempts },
  { title: "Failed", width: 110, kind: "number minor", cell: (row) => `${age(row.timeOfFailure)} ago` },
];

export function Errors() {
  const { broker, stats, queues, readAt } = useInspection();
  const source = useMemo<LiveSource<FailedMessage>>(() => ({
    rows: () => broker.failed(),
    count: async () => (await broker.stats()).failed,
    key: (row) => String(row.queuingOrder),
    // `delayedDelivery.errorQueue` can make any queue an error queue.
    isAffected: (change) => change.queues.length > 0,
  }), []);

  const discard = async (filter: FailedFilter) => `Discarded ${counted(await broker.discardFailed(filter), "message")}.`;
  async function giveBack(filter: FailedFilter, expected: number) {
    const moved = await broker.returnToSource(filter);
    const why = moved < expected ? " A message can’t return if its conversation or queue is gone, or if it is unreadable." : "";
    return `Returned ${counted(moved, "message")}.${why}`;
  }

  const actions = ({ messageId, failedQueue }: FailedMessage) => (
    <>
      <ActionButton label="Return to source" question={`Return this message to “${failedQueue}”?`} run={() => giveBack({ messageId }, 1)}
        consequence="It is handled again, ahead of the other messages there." />
      <ActionButton label="Discard" question="Discard this message?" isDestructive run={() => discard({ messageId })}
        consequence="It is deleted. This can’t be undone." />
    </>
  );
  const limit = stats.failed;
  // Spares messages that fail while the dialog is open. The limit alone would not, if another tab removes some meanwhile.
  const discardAll = () => discard({ limit, failedBefore: readAt + 1 });
  return (
    <Table noun="failed message" source={source} columns={COLUMNS} actions={actions} empty="The error queue is empty.">
      <ActionButton label="Return all" question={`Return ${counted(limit, "message")} to source?`} isDisabled={limit === 0}
        consequence="Every failed message is handled again, including any that the filter hides." run={() => giveBack({ limit }, limit)} />
      <ActionButton label="Discard all" question={`Discard ${counted(limit, "message")}?`} isDisabled={limit === 0} isDestructive
        consequence="Every message that has failed so far is deleted, including any that the filter hides. This can’t be undone." run={discardAll} />
      {queues.filter(({ onHold }) => onHold > 0).map(({ name, onHold }) => (
        <GoButton key={name} view="Pending" queue={name} state="failed">{`${counted(onHold, "message")} on hold in “${name}”`}</GoButton>
      ))}
    </Table>
  );
}
