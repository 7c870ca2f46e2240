/** The same page with Dexie. */
import { Dexie } from "dexie";
import { DATABASE, ORDER, send } from "./shared.mjs";

const db = new Dexie(DATABASE, { chromeTransactionDurability: "strict" });
db.version(1).stores({ requests: "++id" });
await db.requests.add({ url: "/bench-accept", ...ORDER });
await send();
