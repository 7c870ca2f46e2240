// Splits what has arrived into calls of `deliver`, so that it enters the queues in the server's order.

interface Arrival {
  readonly message: { readonly redelivered: boolean };
  /** May be anything. */
  readonly envelope: unknown;
  readonly from: string;
}

/**
 * The calls of one round may share a commit, and the next round must wait for them. A commit groups its messages by conversation, so a round
 * ends where a conversation comes back after another.
 */
export function rounds<A extends Arrival>(arrivals: readonly A[]): A[][][] {
  const all: A[][][] = [];
  let calls: A[][] = [];
  const conversations = new Set<unknown>();
  let current: unknown;
  for (const arrival of arrivals) {
    const { kind, conversationId } = Object(arrival.envelope) as { kind?: unknown; conversationId?: unknown };
    // An acknowledgement enters no queue.
    if (kind === "message" && conversationId !== current) {
      if (conversations.has(conversationId)) {
        all.push(calls);
        calls = [];
        conversations.clear();
      }
      conversations.add(conversationId);
      current = conversationId;
    }
    const call = calls.at(-1);
    if (call?.[0] !== undefined && mayShareCall(call[0], arrival)) call.push(arrival);
    else calls.push([arrival]);
  }
  return [...all, calls];
}

/** A call has one sender. What comes again may be what made the call before fail, so it goes alone. */
function mayShareCall(one: Arrival, other: Arrival): boolean {
  return one.from === other.from && !one.message.redelivered && !other.message.redelivered;
}
