/** `stage` takes the stores of real libraries, and is typed by the definitions. */
import { Dexie, type Table } from "dexie";
import { type DBSchema, openDB } from "idb";
import { openOutbox, stage } from "pocket-broker/outbox";
import type { Shop } from "../shop";

const dexie = new Dexie("app") as Dexie & { outbox: Table<unknown, number> };
interface Schema extends DBSchema {
  outbox: { key: number; value: unknown };
}
declare const plain: IDBObjectStore;

export const ids: string[] = await Promise.all([
  stage(plain, "any queue"),
  stage(dexie.table("outbox"), "any queue", 1, { key: 1, replace: true }),
  stage<Shop>(dexie.outbox, "mail", { to: "a" }, { delay: 500 }),
  stage<Shop>((await openDB<Schema>("app")).transaction("outbox", "readwrite").store, "jobs"),
  (await openOutbox("shop")).enqueue("any queue", 1),
]);

// @ts-expect-error: no such queue.
stage<Shop>(plain, "male", { to: "a" });
// @ts-expect-error: a Mail has no such field.
stage<Shop>(plain, "mail", { from: "a" });
// @ts-expect-error: a Mail is needed.
stage<Shop>(plain, "mail");
// @ts-expect-error: a read-only transaction can't add.
stage((await openDB<Schema>("app")).transaction("outbox").store, "mail");

const outbox = await openOutbox<Shop>("shop");
outbox.enqueue("mail", { to: "a" });
// @ts-expect-error says '"male"' is not assignable to parameter of type '"jobs" | "mail"'
outbox.enqueue("male", { to: "a" });
// @ts-expect-error: a Mail has no such field.
outbox.enqueue("mail", { from: "a" });
