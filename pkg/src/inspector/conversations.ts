// Conversations as a whole. The broker's own view lists endpoints, of which a conversation has one or two here.
import type { InspectorHook } from "../features/inspector-hook.js";
import type { Broker } from "../index.js";
import type { RawInspected } from "../wasm/raw.js";

/** Conversations that are read in one storage transaction. */
const PAGE = 256;

export type Side = RawInspected["sides"][number];

export interface Conversation extends Omit<RawInspected, "sides"> {
  sides: [Side, ...Side[]];
}

/** Stands for the senders of a lane, which has no initiator. */
export const ENQUEUE = "enqueue()";

/** The conversation of each handle, in order. Undefined for one that is gone. */
export async function* conversationsOf(
  hook: InspectorHook,
  handles: string[],
): AsyncGenerator<Conversation | undefined> {
  for (let start = 0; start < handles.length; start += PAGE) {
    for (const found of await hook.conversations(handles.slice(start, start + PAGE)))
      yield found?.sides.length ? (found as Conversation) : undefined;
  }
}

export async function conversationOf(hook: InspectorHook, handle: string): Promise<Conversation | undefined> {
  return (await conversationsOf(hook, [handle]).next()).value;
}

/** Those that have a matching endpoint, without the lanes of the error queue. */
export async function listConversations(
  broker: Broker,
  hook: InspectorHook,
  filter?: Parameters<Broker["conversations"]>[0],
): Promise<Conversation[]> {
  const handles = new Map<string, string>();
  for await (const endpoint of broker.conversations(filter))
    handles.set(endpoint.conversationId, endpoint.conversationHandle);
  const all: Conversation[] = [];
  for await (const found of conversationsOf(hook, [...handles.values()]))
    if (found?.isFailure === false) all.push(found);
  return all;
}

/** The services of the initiator and of the target. */
export function servicesOf({ isLane, sides: [{ endpoint }] }: Conversation): [from: string, to: string] {
  if (isLane) return [ENQUEUE, endpoint.service];
  return endpoint.isInitiator ? [endpoint.service, endpoint.farService] : [endpoint.farService, endpoint.service];
}
