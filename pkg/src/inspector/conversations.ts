// Conversations as a whole. The broker's own view lists endpoints, of which a conversation has one or two here.
import type { BrokerHooks, InspectedConversation } from "../broker/add-on.js";
import type { Broker } from "../broker/index.js";
import { redacted } from "./credentials.js";
import { errorText, number } from "./format.js";
import { print } from "./print.js";

/** Conversations that are read in one storage transaction. */
export const PAGE = 256;
const STATE_LENGTH = 2_000;

export const SEARCHED = `the columns, ids and the first ${number(STATE_LENGTH)} characters of the group state. Messages and Archive search bodies`;

export type Side = InspectedConversation["sides"][number];

export interface Conversation extends Omit<InspectedConversation, "sides"> {
  sides: [Side, ...Side[]];
}

/** Stands for the senders of a lane, which has no initiator. */
export const ENQUEUE = "enqueue()";

/** `read` in pages, so that no storage transaction is long. */
async function inPages<R>(ids: string[], read: (ids: string[]) => Promise<R[]>): Promise<R[]> {
  const all: R[] = [];
  for (let start = 0; start < ids.length; start += PAGE) all.push(...(await read(ids.slice(start, start + PAGE))));
  return all;
}

/** The conversation of each handle, in order. One that is gone has only its handles. */
export const conversationsOf = (hook: BrokerHooks, handles: string[]): Promise<(InspectedConversation | null)[]> =>
  inPages(handles, hook.conversations);

export const isOpen = (found: InspectedConversation | null | undefined): found is Conversation =>
  Boolean(found?.sides.length);

/** Whether this side has ended. */
export const isOver = ({ state }: Side["endpoint"]): boolean => state === "DO" || state === "CD";

/** The state of each group that has one, as text on one line. It tells a list's reader which order a saga is about. */
export async function statePreviews(hook: BrokerHooks, conversations: Conversation[]): Promise<Map<string, string>> {
  const sides = conversations.flatMap(({ isLane, sides }) => (isLane ? [] : sides));
  const groups = [...new Set(sides.map(({ endpoint }) => endpoint.conversationGroupId))];
  const preview = (state: PromiseSettledResult<unknown>): string => {
    if (state.status === "rejected") return errorText(state.reason);
    return state.value === undefined ? "" : print(state.value, STATE_LENGTH, "", redacted);
  };
  const texts = await inPages(groups, async (page) => (await hook.groupStates(page)).map(preview));
  return new Map(groups.map((group, index) => [group, texts[index] ?? ""]));
}

/** Those that have a matching endpoint, without the lanes of the error queue. A saga's runs have a view of their own, and are found only by their group. */
export async function listConversations(
  broker: Broker,
  hook: BrokerHooks,
  filter?: Parameters<Broker["conversations"]>[0],
): Promise<Conversation[]> {
  const handles = new Map<string, string>();
  const sagas = filter?.group === undefined ? (await broker.queues()).filter(({ isSaga }) => isSaga) : [];
  for await (const { conversationId, conversationHandle, service } of broker.conversations(filter))
    if (!sagas.some(({ name }) => name === service)) handles.set(conversationId, conversationHandle);
  return (await conversationsOf(hook, [...handles.values()])).filter(isOpen).filter(({ isFailure }) => !isFailure);
}

/** The services of the initiator and of the target. */
export function servicesOf({ isLane, sides: [{ endpoint }] }: Conversation): [from: string, to: string] {
  if (isLane) return [ENQUEUE, endpoint.service];
  return endpoint.isInitiator ? [endpoint.service, endpoint.farService] : [endpoint.farService, endpoint.service];
}
