import { useMemo } from "preact/hooks";
import { repeatOf } from "../../broker/add-on.js";
import type { DelayedMessage } from "../../broker/index.js";
import { useInspection } from "../context.js";
import { ActionButton, TimeField, timeOf } from "../controls.js";
import { countdown, localTime } from "../format.js";
import { BODY, type Column } from "../grid.js";
import { EndSeriesButton, ruleText, seriesText } from "../series.js";
import { Table, type LiveSource } from "../table.js";

const TOO_LATE = "Nothing changed: the message had already been delivered or cancelled.";
const MOVES_ONE = "Only this occurrence moves, and the series goes on by its rule after it. It is left out if an earlier one is not done by then.";

function ruleOf({ headers }: DelayedMessage): string {
  const repeat = repeatOf(headers);
  return repeat === null ? "–" : ruleText(repeat);
}

const COLUMNS: Column<DelayedMessage>[] = [
  { title: "Due", width: 104, cell: (row) => countdown(row.time) },
  { title: "At", width: 164, kind: "extra", cell: (row) => localTime(row.time) },
  { title: "Repeats", width: 150, kind: "minor", cell: ruleOf },
  { title: "Destination", width: 150, kind: "minor", cell: (row) => row.destination },
  BODY,
  { title: "Retries", width: 76, kind: "number extra", cell: (row) => row.numberOfRetries },
];

const seriesKeyOf = ({ headers, properties }: DelayedMessage): string | undefined => (repeatOf(headers) ? properties["key"] : undefined);

export function Delayed() {
  const { delayed } = useInspection().broker;
  const source = useMemo<LiveSource<DelayedMessage>>(() => ({
    rows: () => delayed.select(),
    count: () => delayed.count(),
    // A series stays selected from one occurrence to the next.
    key: (row) => (repeatOf(row.headers) ? JSON.stringify([row.destination, seriesKeyOf(row)]) : row.messageId),
    isAffected: (change) => change.delayed,
  }), []);

  function actions(row: DelayedMessage) {
    const { messageId, destination, time } = row;
    const repeat = repeatOf(row.headers);
    const seriesKey = seriesKeyOf(row);
    const [noun, ofSeries] = seriesKey === undefined ? ["message", ""] : ["occurrence", ` ${MOVES_ONE}`];
    const move = async (to: Date) => (await delayed.reschedule(messageId, to) ? `Rescheduled the ${noun} to ${localTime(to)}.` : TOO_LATE);
    return (
      <>
        <ActionButton label="Deliver now" question={`Deliver this ${noun} now?`} run={() => move(new Date())}
          consequence={`It goes to “${destination}” at once, instead of at ${localTime(time)}.${ofSeries}`} />
        <ActionButton label={seriesKey === undefined ? "Reschedule" : "Reschedule once"} question={`Reschedule this ${noun}?`} run={(form) => move(timeOf(form))}
          consequence={`A time in the past delivers it at once.${ofSeries}`} fields={<TimeField label="Deliver at (local time)" initial={time} />} />
        {seriesKey === undefined ? (
          <ActionButton label="Cancel message" question="Cancel this message?" isDestructive
            consequence={`It is deleted and will never reach “${destination}”.`}
            run={async () => (await delayed.cancel(messageId) ? "Cancelled the message." : TOO_LATE)} />
        ) : <EndSeriesButton queue={destination} seriesKey={seriesKey} />}
        {repeat && <span class="note">{seriesText(repeat, time)}</span>}
      </>
    );
  }

  return <Table noun="delayed message" source={source} columns={COLUMNS} actions={actions} empty="No messages are scheduled." />;
}
