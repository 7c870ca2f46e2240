import { useMemo } from "preact/hooks";
import type { TransmissionRow } from "../../broker/index.js";
import { Age, Countdown } from "../cells.js";
import { useInspection } from "../context.js";
import { ActionButton, GoButton } from "../controls.js";
import { number, typeName } from "../format.js";
import { BODY, type Column } from "../grid.js";
import { Table, type LiveSource } from "../table.js";

const EMPTY = "Nothing is waiting for transmission.";

const COLUMNS: Column<TransmissionRow>[] = [
  { title: "To", width: 110, cell: (row) => row.toService },
  { title: "Type", width: 100, kind: "extra", cell: (row) => typeName(row.messageType) },
  { title: "Reason, as this tab sees it", width: 320, kind: "wide", cell: (row) => row.transmissionStatus || <span class="quiet">Not tried yet</span> },
  { ...BODY, kind: "wide mono extra", kindWithRequests: "wide mono minor" },
  { title: "Attempts", width: 84, kind: "number minor", cell: (row) => row.attempts },
  { title: "Next", width: 100, kind: "number minor", cell: (row) => <Countdown until={row.nextAttempt} /> },
  { title: "Age", width: 80, kind: "number minor", cell: (row) => <Age since={row.enqueueTime} /> },
];

export function Transmission() {
  const { broker, stats } = useInspection();
  const source = useMemo<LiveSource<TransmissionRow>>(() => ({
    rows: () => broker.transmissionQueue(),
    count: async () => (await broker.stats()).transmissionQueued,
    key: (row) => `${row.conversationHandle}/${row.messageId}`,
    isAffected: (change) => change.transmission,
  }), []);

  async function retry() {
    const { sent, remaining } = await broker.transmit();
    return `Retry requested: ${number(sent)} sent so far, ${number(remaining)} waiting.`;
  }

  const retryButton = (
    <ActionButton label="Retry now" question="Retry all transmissions now?" whyNot={stats.transmissionQueued === 0 && EMPTY} run={retry}
      consequence="Every back-off ends. A message is sent only if an open tab or worker has a route for it." />
  );
  return (
    <Table noun="outgoing message" source={source} columns={COLUMNS} empty={EMPTY} buttons={retryButton}
      actions={(row) => <GoButton view="Conversations" timeline={{ conversation: row.conversationHandle }} selected={row.messageId}>Show timeline</GoButton>} />
  );
}
