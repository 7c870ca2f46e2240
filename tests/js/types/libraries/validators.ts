/** Bodies have the input type of real validators: defaults and transforms are not applied. */
import { type as ark } from "arktype";
import { defineBroker, openBroker, type BodyOf } from "pocket-broker";
import * as v from "valibot";
import { z } from "zod";
import { is, type Equal } from "../exact";

const Zod = z.object({ id: z.string().transform(Number), count: z.number().default(1) });
const Valibot = v.object({ id: v.pipe(v.string(), v.transform(Number)), count: v.optional(v.number(), 1) });
const Ark = ark({ id: "string.numeric.parse", count: "number = 1" });

const definitions = defineBroker({
  messageTypes: { Zod, Valibot, Ark },
  contracts: { All: { Zod: "any", Valibot: "any", Ark: "any" } },
  queues: {
    inbox: {},
    zod: { body: z.object({ n: z.number() }) },
    valibot: { body: v.object({ n: v.number() }) },
    ark: { body: ark({ n: "number" }) },
  },
  services: { Peer: { queue: "inbox", contracts: ["All"] } },
});
is<Equal<BodyOf<typeof definitions, "Zod">, { id: string; count?: number | undefined }>>();
is<Equal<BodyOf<typeof definitions, "Valibot">, { id: string; count?: number | undefined }>>();
is<Equal<BodyOf<typeof definitions, "Ark">, { id: string; count?: number }>>();

const broker = await openBroker("app", { definitions });
broker.activate("zod", ([{ body }]) => is<Equal<typeof body, { n: number }>>());
broker.activate("valibot", ([{ body }]) => is<Equal<typeof body, { n: number }>>());
broker.activate("ark", ([{ body }]) => is<Equal<typeof body, { n: number }>>());

const dialog = await broker.beginDialog({ from: "Peer", to: "Peer", contract: "All" });
// @ts-expect-error says 'number' is not assignable to type 'string'
dialog.send("Zod", { id: 1 });
// @ts-expect-error says 'number' is not assignable to type 'string'
dialog.send("Valibot", { id: 1 });
// @ts-expect-error says 'number' is not assignable to type 'string'
dialog.send("Ark", { id: 1 });
