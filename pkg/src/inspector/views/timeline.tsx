import type { VNode } from "preact";
import { useLayoutEffect, useMemo, useState } from "preact/hooks";
import { Id } from "../cells.js";
import { type Subject, useInspection } from "../context.js";
import { ActionButton, BackButton, Badge, GoButton, useOrder } from "../controls.js";
import { servicesOf } from "../conversations.js";
import { CopyButton, Text } from "../details.js";
import { EndButtons } from "../end.js";
import { clockTime, quoted, quotedId } from "../format.js";
import type { Column } from "../grid.js";
import { print } from "../print.js";
import { isSaga } from "../runs.js";
import { Table, type LiveSource } from "../table.js";
import { arrow, COLUMN_WIDTH, Services, STEP_HEIGHT, TIME } from "../timeline/diagram.js";
import { lossesOf } from "../timeline/losses.js";
import { type Group, hasState, type Outline, OutlineReader } from "../timeline/outline.js";
import { servicesIn, stepsOf } from "../timeline/sources.js";
import type { Step } from "../timeline/steps.js";
import { endedBy, failureWaits, WAITS, type Wait, waitOf, worst } from "../waits.js";
import { FailedButtons } from "./errors.js";
import { RunTimeline } from "./run.js";

const STATE_LENGTH = 20_000;

function summary({ lastError, retryAt, whyDropped }: Step, preview: string): VNode | string {
  if (whyDropped !== undefined)
    return (
      <>
        {preview}
        <div class="cause">{whyDropped}</div>
      </>
    );
  if (!lastError) return preview;
  return <span class="cause">{retryAt ? `Retry at ${clockTime(retryAt)}: ${lastError}` : lastError}</span>;
}

function columnsFor(services: string[]): Column<Step>[] {
  return [
    TIME,
    {
      title: "Messages",
      header: <Services services={services} />,
      width: services.length * COLUMN_WIDTH,
      kind: "diagram",
      cell: (step) => arrow(step, services),
    },
    { title: "Body or error", width: 180, kind: "summary mono minor", cell: summary },
  ];
}

function useTimeline(subject: Subject, reverse: boolean): [LiveSource<Step>, Outline | undefined] {
  const { broker, monitor } = useInspection();
  const [outline, setOutline] = useState<Outline>();
  const reader = useMemo(() => new OutlineReader(broker, monitor, subject), [subject]);
  useLayoutEffect(() => {
    const stop = new AbortController();
    broker.addEventListener("changed", ({ detail }) => detail.archive && reader.archiveChanged(), stop);
    return (): void => stop.abort();
  }, [reader]);
  const source = useMemo<LiveSource<Step>>(() => {
    const live: LiveSource<Step> = {
      async *rows(): AsyncGenerator<Step> {
        const found = await reader.read();
        // A commit that only sets a group's state fires no event.
        live.isVolatile = found.conversations.length > 0;
        setOutline(found);
        yield* stepsOf(broker, found, reverse);
      },
      key: (step) => step.id,
      isAffected: () => true,
    };
    return live;
  }, [reader, reverse]);
  return [source, outline];
}

function States({ groups }: { groups: Group[] }): VNode {
  const shown = groups.filter(hasState);
  return (
    <div class="states">
      {shown.map(({ id, service, state, error }) => (
        <div key={id}>
          <h3>Group state of {quoted(service)}</h3>
          <Text label={`Group state of ${service}`}>{error ?? print(state, STATE_LENGTH, "  ")}</Text>
        </div>
      ))}
    </div>
  );
}

function titleOf(subject: Subject, outline: Outline | undefined, services: string[]): string {
  if (outline === undefined || services.length === 0) return "group" in subject ? "Group" : "Conversation";
  if ("group" in subject) return `Group of ${services[0]}`;
  const [open] = outline.conversations;
  const key = open?.sides[0].endpoint.key;
  return (open === undefined ? services : servicesOf(open)).join(" → ") + (key ? `, key ${quotedId(key)}` : "");
}

export function Timeline({ subject }: { subject: Subject }): VNode {
  const { monitor, queues } = useInspection();
  const [reverse, orderSelect] = useOrder();
  const [source, outline] = useTimeline(subject, reverse);
  const services = outline === undefined ? [] : servicesIn(outline);
  const groups = outline?.groups ?? [];
  const isGroup = "group" in subject;
  const given = isGroup ? subject.group : subject.conversation;
  const first = outline?.conversations[0]?.sides[0].endpoint ?? outline?.archived[0]?.row;
  const id = isGroup ? given : (first?.conversationId ?? given);
  const title = titleOf(subject, outline, services);

  let wait: Wait | undefined;
  if (outline !== undefined) {
    const open = outline.conversations.map((conversation) => waitOf(conversation, outline.failures, monitor));
    const ended = outline.error === undefined ? [] : [endedBy(outline.error.body)];
    wait = worst([...open, ...failureWaits(outline.handles, outline.failures), ...ended]);
  }
  const losses = outline && lossesOf(outline, queues);
  const lane = outline?.conversations.find(({ isLane }) => isLane)?.sides[0];
  if (lane?.queue && lane.endpoint.key !== null && isSaga(queues, lane.queue))
    return <RunTimeline saga={lane.queue} id={lane.endpoint.key} />;
  const notes = (
    <>
      {wait && (first !== undefined || wait[0] !== "Ended") && (
        <p class={`wait ${WAITS[wait[0]]}`}>
          <Badge tone={WAITS[wait[0]]}>{wait[0]}</Badge> <span>{wait[1]}</span>
        </p>
      )}
      {losses && <p class="note">{losses}</p>}
    </>
  );

  return (
    <>
      <div class="subject">
        <div class="buttons">
          <BackButton />
          <h2>{title}</h2>
          <code class="quiet">
            <Id>{id}</Id>
          </code>
          <CopyButton what="id" text={() => id} />
          {!isGroup &&
            !lane &&
            groups.map(({ id, service }) => (
              <GoButton key={id} view="Groups" timeline={{ group: id }}>{`Group of ${service}`}</GoButton>
            ))}
          {lane?.queue && (
            <GoButton view="Pending" queue={lane.queue} exactKey={lane.endpoint.key ?? ""}>
              Show pending
            </GoButton>
          )}
          {isGroup &&
            outline?.conversations.some(({ sides }) =>
              sides.some(({ endpoint }) => endpoint.conversationGroupId === id),
            ) && (
              <GoButton view="Conversations" search={id}>
                Show conversations
              </GoButton>
            )}
        </div>
      </div>
      <Table
        noun="event"
        source={source}
        columns={columnsFor(services)}
        rowHeight={STEP_HEIGHT}
        notes={notes}
        buttons={
          !isGroup && outline?.conversations.map((open) => <EndButtons key={open.handles[0]} conversation={open} />)
        }
        minWidth={TIME.width + services.length * COLUMN_WIDTH}
        aside={groups.some(hasState) && <States groups={groups} />}
        about={{ title, id, state: wait?.[0], waitsFor: wait?.[1], losses, groups }}
        actions={(step, whole) => <StepButtons step={step} whole={whole} isInGroup={isGroup} outline={outline} />}
        empty={
          first === undefined
            ? "Nothing is stored under this id. An ended conversation shows only while the archive has its messages."
            : "No message is stored."
        }
      >
        {orderSelect}
      </Table>
    </>
  );
}

interface StepProps {
  step: Step;
  whole: Step | undefined;
  isInGroup: boolean;
  outline: Outline | undefined;
}

function StepButtons({ step, whole, isInGroup, outline }: StepProps): VNode {
  const { broker } = useInspection();
  const { status, queue, messageId } = step;
  const isFailed = status === "Failed" || status === "On hold";
  const failure = outline?.failures.all.find((each) => isFailed && each.messageId === messageId);
  const waits = status === "Retrying" || (status === "On hold" && failure === undefined);
  return (
    <>
      {isInGroup && (
        <GoButton view="Conversations" timeline={{ conversation: step.conversationId }}>
          Show conversation
        </GoButton>
      )}
      {failure && <FailedButtons row={failure} whole={whole} />}
      {waits && queue !== undefined && messageId !== undefined && (
        <ActionButton
          label="Retry now"
          question="Retry this message now?"
          consequence="It becomes ready at once."
          run={async () =>
            (await broker.retryNow(queue, { messageId })) > 0
              ? "The message is ready again."
              : "Nothing changed: the message no longer waits."
          }
        />
      )}
      {failure && (
        <GoButton view="Errors" search={failure.messageId} selected={failure.conversationHandle + failure.messageId}>
          Show in Errors
        </GoButton>
      )}
    </>
  );
}
