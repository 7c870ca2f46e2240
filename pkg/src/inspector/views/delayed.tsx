import { useMemo } from "preact/hooks";
import type { DelayedMessage } from "../../broker/index.js";
import { useInspection } from "../context.js";
import { ActionButton, TimeField, timeOf } from "../controls.js";
import { countdown, localTime } from "../format.js";
import { BODY, type Column } from "../grid.js";
import { Table, type LiveSource } from "../table.js";

const TOO_LATE = "Nothing changed: the message had already been delivered or cancelled.";

const COLUMNS: Column<DelayedMessage>[] = [
  { title: "Due", width: 104, cell: (row) => countdown(row.time) },
  { title: "At", width: 164, kind: "extra", cell: (row) => localTime(row.time) },
  { title: "Destination", width: 150, kind: "minor", cell: (row) => row.destination },
  BODY,
  { title: "Retries", width: 76, kind: "number minor", cell: (row) => row.numberOfRetries },
];

export function Delayed() {
  const { delayed } = useInspection().broker;
  const source = useMemo<LiveSource<DelayedMessage>>(() => ({
    rows: () => delayed.select(),
    count: () => delayed.count(),
    key: (row) => row.messageId,
    isAffected: (change) => change.delayed,
  }), []);

  function actions({ messageId, destination, time }: DelayedMessage) {
    const move = async (to: Date) => (await delayed.reschedule(messageId, to) ? `Rescheduled the message to ${localTime(to)}.` : TOO_LATE);
    return (
      <>
        <ActionButton label="Deliver now" question="Deliver this message now?" run={() => move(new Date())}
          consequence={`It goes to “${destination}” at once, instead of at ${localTime(time)}.`} />
        <ActionButton label="Reschedule" question="Reschedule this message?" run={(form) => move(timeOf(form))}
          consequence="A time in the past delivers it at once." fields={<TimeField label="Deliver at (local time)" initial={time} />} />
        <ActionButton label="Cancel message" question="Cancel this message?" isDestructive
          consequence={`It is deleted and will never reach “${destination}”.`}
          run={async () => (await delayed.cancel(messageId) ? "Cancelled the message." : TOO_LATE)} />
      </>
    );
  }

  return <Table noun="delayed message" source={source} columns={COLUMNS} actions={actions} empty="No messages are scheduled." />;
}
