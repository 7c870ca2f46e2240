// Reads the steps of a timeline from the queues, the archive, the transmission queue, the error queue and the delayed store.
import type { ArchiveRow } from "../../broker/add-on.js";
import type { Broker, Handle } from "../../broker/index.js";
import { type Conversation, isOver, servicesOf } from "../conversations.js";
import { compare, merged } from "./merge.js";
import { type Archived, farServiceOf, type Outline, serviceOf } from "./outline.js";
import * as steps from "./steps.js";

type Source = AsyncIterable<steps.Step> | Iterable<steps.Step>;

/** The initiator and the target, whether or not they are here. */
function partiesOf(conversation: Conversation): [steps.Party, steps.Party] {
  const [from, to] = servicesOf(conversation);
  const { handles, sides } = conversation;
  const { conversationId } = sides[0].endpoint;
  return [
    { own: from, far: to, handle: handles[0], farHandle: handles[1], conversationId },
    { own: to, far: from, handle: handles[1], farHandle: handles[0], conversationId },
  ];
}

/** The archived endpoint, and its peer. */
function archivedParties({ row, handles }: Archived): [steps.Party, steps.Party] {
  const { conversationHandle: handle, conversationId } = row;
  const farHandle = handles.find((each) => each !== handle) ?? "";
  const [own, far] = [serviceOf(row), farServiceOf(row)];
  return [
    { own, far, handle, farHandle, conversationId },
    { own: far, far: own, handle: farHandle, farHandle: handle, conversationId },
  ];
}

/** The archived endpoints of conversations that have no side left. */
function endedIn({ conversations, archived }: Outline): Archived[] {
  const open = new Set<string>(conversations.flatMap(({ handles }) => handles));
  return archived.filter(({ row }) => !open.has(row.conversationHandle));
}

/** The columns of the diagram. A group's own service comes first. */
export function servicesIn(outline: Outline): string[] {
  const { conversations, archivedRows, groups } = outline;
  const own = archivedRows === undefined ? [] : groups.map(({ service }) => service);
  const ended = endedIn(outline).flatMap(({ row, isInitiator }) =>
    isInitiator ? [serviceOf(row), farServiceOf(row)] : [farServiceOf(row), serviceOf(row)],
  );
  return [...new Set([...own, ...conversations.flatMap(servicesOf), ...ended])];
}

async function* mapped<R>(
  rows: AsyncIterable<R> | Iterable<R>,
  step: (row: R) => steps.Step | Promise<steps.Step>,
): AsyncGenerator<steps.Step> {
  for await (const row of rows) yield step(row);
}

/** For the views that only read forwards. */
async function* inOrder<R>(rows: AsyncIterable<R> | Iterable<R>, reverse: boolean): AsyncGenerator<R> {
  if (!reverse) return yield* rows;
  const all: R[] = [];
  for await (const row of rows) all.push(row);
  yield* all.reverse();
}

export function stepsOf(broker: Broker, outline: Outline, reverse: boolean): AsyncIterable<steps.Step> {
  const { conversations, archived, archivedRows, groups, failures } = outline;
  const parties = new Map(archived.flatMap(archivedParties).map((party) => [party.handle, party]));
  const archivedAt = new Map<string, Date>(archived.map(({ row }) => [row.conversationHandle, row.archivedAt]));
  const ofArchive = (row: ArchiveRow): steps.Step =>
    steps.ofArchive(row, parties.get(row.conversationHandle) as steps.Party);
  // The rows of the group's own queue are in an exact order, so they go first and decide where times are equal.
  const own: Source[] = archivedRows
    ? [mapped(inOrder(archivedRows, reverse), ofArchive)]
    : archived.map(({ row }) => mapped(broker.archive({ conversation: row, reverse }), ofArchive));
  const others: Source[] = [];
  const marks = endedIn(outline).map((each) => steps.ofEnd(archivedParties(each)[0], each.row.archivedAt));

  for (const conversation of conversations) {
    const { sides, isLocal, isLane } = conversation;
    const both = partiesOf(conversation);
    const isTransmitting = sides.some(({ held, unsent }) => held + unsent > 0);
    for (const party of both) {
      const handle = party.handle as Handle;
      const side = sides.find(({ endpoint }) => endpoint.conversationHandle === handle);
      const endedAt = archivedAt.get(handle) ?? null;
      const hasLeft = isLocal && !isLane && side === undefined && endedAt !== null;
      if (hasLeft || hasEnded(conversation, handle)) marks.push(steps.ofEnd(party, endedAt));
      if (side !== undefined || isLocal) parties.set(handle, party);
      if (side === undefined) continue;
      if (side.queue !== null) {
        const rows = broker.select(side.queue, { conversation: handle, reverse });
        const isOwn = side.endpoint.conversationGroupId === groups[0]?.id;
        (isOwn ? own : others).push(mapped(rows, (row) => steps.ofQueue(row, party, side)));
      }
      if (isTransmitting) {
        const rows = inOrder(broker.transmissionQueue({ conversation: handle }), reverse);
        others.push(mapped(rows, (row) => steps.ofTransmission(row, party, isLane ? party.far : party.own, side)));
      }
      if (side.delayed > 0) {
        const rows = inOrder(broker.delayed.select({ destination: handle }), reverse);
        others.push(mapped(rows, (row) => steps.ofDelayed(row, party)));
      }
      marks.push(...steps.ofEndpoint(side, party));
    }
    const { lifetime } = sides[0].endpoint;
    if (lifetime !== null) marks.push(steps.ofLifetime(lifetime, both[0]));
  }

  for (const party of parties.values()) {
    const failed = mapped(inOrder(failures.byEndpoint.get(party.handle) ?? [], reverse), async (failure) => {
      const row = await broker.select(failure.serviceName, { conversation: failure.conversationHandle }).first();
      return steps.ofFailure(failure, row?.body, party);
    });
    others.push(failed);
  }
  const now = Date.now();
  marks.sort((one, other) => compare(one, other, now));
  return merged([...own, ...others, inOrder(marks, reverse)], reverse);
}

function hasEnded({ sides, isLocal, isLane }: Conversation, handle: string): boolean {
  const side = sides.find(({ endpoint }) => endpoint.conversationHandle === handle);
  if (side !== undefined) return isOver(side.endpoint);
  // A target that has refused the contract never had an endpoint, so after an Error only a reply proves an end.
  const { state, isInitiator, receiveSequence } = sides[0].endpoint;
  const wasThere = state === "CO" ? sides[0].unsent === 0 : !isInitiator || receiveSequence > 0;
  return !isLane && (state === "DI" || (isLocal && wasThere));
}
