/** The definitions that the other files share. */
import { defineBroker, openBroker, type } from "pocket-broker";

export interface Order { id: string; dish: string }
export interface Mail { to: string }

export const shop = defineBroker({
  messageTypes: { Order: type<Order>(), Confirm: type<{ minutes: number }>(), Cancel: "empty", Note: "json", Restock: type<number>() },
  contracts: {
    Ordering: { Order: "initiator", Cancel: "initiator", Confirm: "target", Note: "any" },
    Supply: { Restock: "initiator" },
  },
  queues: { counter: { retention: true }, kitchen: {}, pantry: {}, mail: { body: type<Mail>() }, jobs: {} },
  services: {
    Counter: { queue: "counter", initiates: ["Ordering"] },
    Kitchen: { queue: "kitchen", contracts: ["Ordering"], initiates: ["Supply"] },
    Pantry: { queue: "pantry", contracts: ["Supply"], initiates: [] },
  },
  priorities: { urgent: { contract: "Ordering", level: 9 } },
});
export type Shop = typeof shop;

export const broker = await openBroker("shop", { definitions: shop });
export const dialog = await broker.beginDialog({ from: "Counter", to: "Kitchen", contract: "Ordering" });
export const order: Order = { id: "1", dish: "soup" };
