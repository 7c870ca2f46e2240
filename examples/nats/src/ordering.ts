// What both sides agree on. A basket is one conversation, with an Order for each dish and a Ready for each Order.
import type { Message } from "pocket-broker";
import * as z from "zod/mini";

export const messageTypes = {
  Order: z.object({ dish: z.string().check(z.maxLength(200)) }),
  /** `order` is the sequence number of the Order. */
  Ready: z.object({ order: z.number() }),
};
export const contracts = { Ordering: { Order: "initiator", Ready: "target" } } as const;

export type Order = Message<{ dish: string }> & { isReady: boolean };
export type Basket = { handle: string; messages: Message[]; orders: Order[] };

/** Groups a queue's rows. With retention, it has what was sent and received until this side ends the conversation. */
export function basketsOf(rows: Message[]): Basket[] {
  return [...new Set(rows.map((row) => row.conversationHandle))].map((handle) => {
    const messages = rows.filter((row) => row.conversationHandle === handle);
    const ofType = (name: string) => messages.filter((message) => message.messageTypeName === name);
    const ready = ofType("Ready").map(({ body }) => body.order);
    const orders = ofType("Order").map((order) => ({ ...order, isReady: ready.includes(order.messageSequenceNumber) }));
    return { handle, messages, orders };
  });
}
