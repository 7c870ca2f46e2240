import { useMemo } from "preact/hooks";
import { repeatOf } from "../../broker/add-on.js";
import type { DelayedMessage } from "../../broker/index.js";
import { Countdown, Id } from "../cells.js";
import { useInspection } from "../context.js";
import { ActionButton, Badge, TimeField, timeOf } from "../controls.js";
import { isUuid, localTime } from "../format.js";
import { BODY, type Column } from "../grid.js";
import type { Monitor } from "../monitor.js";
import { EndSeriesButton, ruleText, seriesText } from "../series.js";
import { Table, type LiveSource } from "../table.js";
import { delayedObstacle } from "../waits.js";

/** `waitsFor` says why it is still here after its time. */
type Row = DelayedMessage & { waitsFor?: string };

/** No call tells whether the application has such a store. */
export const OWN_STORE = "Delayed messages in an application’s own store are listed only if the inspector has a broker that was opened with that store.";

const TOO_LATE = "Nothing changed: the message had already been delivered or cancelled.";
const MOVES_ONE = "Only this occurrence moves, and the series goes on by its rule after it. It is left out if an earlier one is not done by then.";

function ruleOf({ headers }: DelayedMessage): string {
  const repeat = repeatOf(headers);
  return repeat === null ? "–" : ruleText(repeat);
}

const COLUMNS: Column<Row>[] = [
  { title: "Due", width: 104, cell: (row) => (row.waitsFor ? <Badge tone="bad">Queue off</Badge> : <Countdown until={row.time} />) },
  { title: "At", width: 164, kind: "extra", cell: (row) => localTime(row.time) },
  { title: "Repeats", width: 150, kind: "minor", cell: ruleOf },
  { title: "Destination", width: 150, kind: "minor", cell: ({ destination }) => (isUuid(destination) ? <Id>{destination}</Id> : destination) },
  BODY,
  { title: "Retries", width: 76, kind: "number extra", cell: (row) => row.numberOfRetries },
];

const seriesKeyOf = ({ headers, properties }: DelayedMessage): string | undefined => (repeatOf(headers) ? properties["key"] : undefined);

async function obstacleAt(monitor: Monitor, destination: string): Promise<string | undefined> {
  const [conversation] = await monitor.hook.conversations([destination]);
  const sender = conversation?.sides.find(({ endpoint }) => endpoint.conversationHandle === destination);
  return sender && delayedObstacle(sender, monitor);
}

export function Delayed() {
  const { broker: { delayed }, monitor } = useInspection();
  const source = useMemo<LiveSource<Row>>(() => {
    const live: LiveSource<Row> = {
      async *rows() {
        const obstacles = new Map<string, string | undefined>();
        live.isVolatile = false;
        for await (const row of delayed.select()) {
          const { destination } = row;
          const isDue = Number(row.time) <= Date.now();
          if (isDue && !obstacles.has(destination)) obstacles.set(destination, await obstacleAt(monitor, destination));
          // Switching a queue is no change of the delayed messages.
          live.isVolatile ||= isDue;
          const waitsFor = isDue ? obstacles.get(destination) : undefined;
          yield waitsFor === undefined ? row : { ...row, waitsFor };
        }
      },
      count: () => delayed.count(),
      // A series stays selected from one occurrence to the next.
      key: (row) => (repeatOf(row.headers) ? JSON.stringify([row.destination, seriesKeyOf(row)]) : row.messageId),
      isAffected: (change) => change.delayed,
    };
    return live;
  }, []);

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

  return <Table noun="delayed message" source={source} columns={COLUMNS} actions={actions} empty="This page finds no delayed messages." notes={<p class="note">{OWN_STORE}</p>} />;
}
