import { openBroker, type Activation, type Broker, type BrokerStats, type Message, type Selected } from "pocket-broker";
import { replay } from "pocket-broker/http";
import { useActivation, useBroker, useBrokerStats, useQueue, useWatch } from "pocket-broker/react";
import { is, type Equal } from "../exact";
import { shop, type Mail, type Order, type Shop } from "../shop";

const broker = useBroker(() => openBroker("shop", { definitions: shop }));
is<Equal<typeof broker, Broker<Shop> | undefined>>();
const rows = useQueue(broker, "kitchen", { status: 1 });
is<Equal<typeof rows, Selected<Shop, "kitchen">[] | undefined>>();
const mail = useWatch(broker, async (views) => (await views.select("mail").first())?.body);
is<Equal<typeof mail, Mail | undefined>>();
const stats = useBrokerStats(broker);
is<Equal<typeof stats, BrokerStats | undefined>>();
const activation = useActivation(broker, "kitchen", { Order: ({ body }) => is<Equal<typeof body, Order>>() });
is<Equal<typeof activation, Activation | undefined>>();
useActivation(broker, "mail", ([{ body }]) => is<Equal<typeof body, Mail>>());
useActivation(broker, "jobs", replay());
// @ts-expect-error says '"male"' is not assignable to parameter of type '"counter" |
useQueue(broker, "male");
// @ts-expect-error says '"Cancel"' is not assignable to parameter of type '"Confirm" | "Note"'
useActivation(broker, "kitchen", { Order: (message, tx) => tx.send(message, "Cancel") });

const inline = useBroker(() => openBroker("app", { definitions: { queues: { inbox: {} } } }));
// @ts-expect-error says '"outbox"' is not assignable to parameter of type '"error" | "inbox"'
useQueue(inline, "outbox");

const untyped = useBroker(() => openBroker("app"));
const anyRows = useQueue(untyped, "any name");
is<Equal<[typeof untyped, typeof anyRows], [Broker | undefined, Message[] | undefined]>>();
useActivation(untyped, "any name", (messages) => is<Equal<typeof messages, Message[]>>());
useWatch<number>(undefined, (views) => views.count("any name"));
