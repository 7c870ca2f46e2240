import { useMemo } from "preact/hooks";
import type { QueueOptions } from "../../broker/index.js";
import { Age } from "../cells.js";
import { useInspection } from "../context.js";
import { ActionButton, Badge, GoButton } from "../controls.js";
import { number } from "../format.js";
import type { Column } from "../grid.js";
import type { Queue as Figures } from "../monitor.js";
import { Table, type LiveSource } from "../table.js";

/** `failed` counts its messages that are on hold or in the error queue. */
type Queue = Figures & { failed: number };

/** Consecutive rollbacks that switch a queue off. */
const POISON_LIMIT = 5;

const COLUMNS: Column<Queue>[] = [
  { title: "Queue", width: 140, kind: "wide", cell: (queue) => queue.name },
  { title: "Status", width: 108, cell: status },
  { title: "Queued", width: 76, kind: "number", cell: (queue) => number(queue.ready - queue.onHold) },
  { title: "Failed", width: 64, kind: "number", cell: ({ failed }) => alarming(failed) },
  { title: "Of which on hold", width: 120, kind: "number extra", cell: ({ onHold }) => alarming(onHold) },
  { title: "Retained", width: 96, kind: "number minor", cell: (queue) => (queue.isRetentionEnabled || queue.retained > 0 ? number(queue.retained) : "–") },
  { title: "Oldest", width: 96, kind: "number minor", cell: (queue) => <Age since={queue.oldestReady} /> },
  { title: "Running handlers", width: 124, kind: "number extra", cell: (queue) => number(queue.readers) },
  { title: "Poison", width: 72, kind: "number minor", cell: poison },
];

const alarming = (count: number) => <span class={count > 0 ? "bad" : "quiet"}>{number(count)}</span>;

function status(queue: Queue) {
  // The broker does not store who has switched it off.
  if (!queue.isReceiveEnabled) return <Badge tone="bad">Off</Badge>;
  return queue.isActivationEnabled ? <Badge tone="good">On</Badge> : <Badge tone="warn">Paused</Badge>;
}

function poison({ consecutiveRollbacks: count, isPoisonMessageHandlingEnabled }: Queue) {
  return <span class={count > 0 ? "bad" : "quiet"}>{count}{isPoisonMessageHandlingEnabled && ` of ${POISON_LIMIT}`}</span>;
}

export function Queues() {
  const { broker, monitor } = useInspection();
  const source = useMemo<LiveSource<Queue>>(() => ({
    async *rows() {
      const failed = new Map<string, number>();
      for (const { failedQueue } of (await monitor.failures.read()).all) failed.set(failedQueue, (failed.get(failedQueue) ?? 0) + 1);
      for (const queue of monitor.snapshot?.queues ?? []) {
        const dependents = [...monitor.holds.in(queue.name).values()].filter(Boolean);
        yield { ...queue, failed: (failed.get(queue.name) ?? 0) + dependents.length };
      }
    },
    key: (queue) => queue.name,
  }), []);

  function actions({ name, isReceiveEnabled, isActivationEnabled, isSaga, failed }: Queue) {
    const alter = (options: QueueOptions, outcome: string) => () => broker.alterQueue(name, options).then(() => outcome);
    return (
      <>
        {!isSaga && (
          <>
            <ActionButton label="Switch on" question={`Switch “${name}” on?`} run={alter({ status: "on" }, `Switched “${name}” on.`)} whyNot={isReceiveEnabled && `“${name}” is on.`}
              consequence="Waiting messages come in, and the poison counter restarts. A message that still fails will switch it off again." />
            <ActionButton label="Switch off" question={`Switch “${name}” off?`} run={alter({ status: "off" }, `Switched “${name}” off.`)} whyNot={!isReceiveEnabled && `“${name}” is off.`}
              consequence="No tab can receive from it. New messages wait in the transmission queue." />
          </>
        )}
        <ActionButton label="Resume activation" question={`Resume activation of “${name}”?`} run={alter({ activation: "on" }, `Resumed “${name}”.`)}
          whyNot={isActivationEnabled && `“${name}” is not paused.`} consequence="Handlers start again in every tab that has activated the queue." />
        <ActionButton label="Pause activation" question={`Pause activation of “${name}”?`} run={alter({ activation: "off" }, `Paused “${name}”.`)}
          whyNot={!isActivationEnabled && `“${name}” is paused.`} consequence="Running handlers finish, and no tab starts new ones. Messages still come in." />
        {isSaga && <GoButton view="Sagas" queue={name}>Show runs</GoButton>}
        <GoButton view="Messages" queue={name}>Show messages</GoButton>
        <GoButton view="Pending" queue={name}>Show pending</GoButton>
        {!isSaga && <GoButton view="Outcomes" queue={name}>Show outcomes</GoButton>}
        {failed > 0 && <GoButton view="Errors" queue={name}>Show failed</GoButton>}
      </>
    );
  }

  return <Table noun="queue" source={source} columns={COLUMNS} actions={actions} searched="the columns except running times" empty="There are no queues." />;
}
