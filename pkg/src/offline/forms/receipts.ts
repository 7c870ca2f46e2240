// No rule can know that a form was saved, so its input and the server's words are kept until its user dismisses them or signs out.
import type { StoredRequest } from "../../shared/types/request.js";
import { broadcast } from "../../shared/broadcast.js";
import { BrokerError } from "../../shared/errors.js";
import type { Receipt, Receipts } from "../util/forms-hook.js";
import { receiptDatabase } from "../../shared/databases.js";
import { completion, resultOf } from "../../shared/indexed-db.js";
import { openDatabase, openExisting } from "../../shared/opening.js";
import { recount } from "../../shared/recount.js";
import { fieldsOf, isSecret, isToken, pageOf, typeOf } from "./fields.js";
import type { Html } from "./html.js";

/** The database's version, which a new database has. A build refuses a higher one. */
const FORMAT = 1;
const STORE = "receipts";
/** For each user. */
const KEPT = 500;
/** In milliseconds. */
const KEEP_FILES = 86_400_000;
/** The `user` of a record that has only a receipt's id. No user has a number for an id, so no build lists it. */
const NOBODY = 0;

interface Stored extends Receipt {
  /** The key, which the store adds. */
  order?: number;
  user: string;
  /** Only while it has files. */
  filesUntil: number | undefined;
}

export interface ReceiptStore extends Receipts {
  add(receipt: Receipt): Promise<void>;
  has(id: string): Promise<boolean>;
}

/** `page` is the form's page, which knows the passwords whose names do not tell. */
export async function receiptOf(id: string, request: StoredRequest, said: string, page?: Html): Promise<Receipt> {
  const controls = page ? [...page.forms.flatMap((form) => form.controls), ...page.loose] : [];
  const passwords = new Set(controls.filter(({ type }) => type === "password").map(({ name }) => name));
  const fields = (await fieldsOf(request, page?.charset))
    .filter(([name]) => !isSecret(name) && !isToken(name) && !passwords.has(name))
    .map(([name, value]): Receipt["fields"][number] => [name, value]);
  const url = new URL(request.url);
  for (const [name] of [...url.searchParams]) if (isSecret(name)) url.searchParams.delete(name);
  const headers = { "content-type": typeOf(request) };
  const head = { url: url.href, method: request.method, headers, referrer: pageOf({ ...request, url: url.href }) };
  return { id, at: Date.now(), request: head, fields, droppedFiles: [], said };
}

export const withoutFiles = <R extends Receipt>(stored: R): R => ({
  ...stored,
  fields: stored.fields.filter(([, value]) => typeof value === "string"),
  droppedFiles: [
    ...stored.droppedFiles,
    ...stored.fields.flatMap(([name, value]) => (value instanceof File && value.name ? [[name, value.name]] : [])),
  ],
  filesUntil: undefined,
});

function upgrade({ result }: IDBOpenDBRequest): void {
  const store = result.createObjectStore(STORE, { keyPath: "order", autoIncrement: true });
  for (const index of ["id", "user", "filesUntil"]) store.createIndex(index, index);
}

/** Resolves after the commit. Each transaction first drops the files that are too old. It closes the database. */
async function transact<T>(database: IDBDatabase, work: (store: IDBObjectStore) => Promise<T>): Promise<T> {
  if (database.version > FORMAT) {
    database.close();
    throw new BrokerError("VersionTooNew", "The receipts belong to a newer version of pocket-broker. Reload the page.");
  }
  const store = database.transaction(STORE, "readwrite", { durability: "strict" }).objectStore(STORE);
  const run = async (): Promise<T> => {
    for (const old of await resultOf(store.index("filesUntil").getAll(IDBKeyRange.upperBound(Date.now()))))
      store.put(withoutFiles(old));
    return work(store);
  };
  try {
    return (await Promise.all([run(), completion(store.transaction)]))[0];
  } catch (cause) {
    await recount(database, cause);
    throw cause;
  } finally {
    database.close();
  }
}

/** Gives undefined if there is no such database. A page that stays open must not create it again after `deleteBroker`. */
async function transactIfAny<T>(name: string, work: (store: IDBObjectStore) => Promise<T>): Promise<T | undefined> {
  const database = await openExisting(name);
  return database && transact(database, work);
}

const keysOf = (store: IDBObjectStore, index: "id" | "user", value: IDBValidKey): Promise<IDBValidKey[]> =>
  resultOf(store.index(index).getAllKeys(value));

async function dropOldest(store: IDBObjectStore, user: IDBValidKey): Promise<void> {
  for (const key of (await keysOf(store, "user", user)).slice(0, -KEPT)) store.delete(key);
}

/** In every queue. Those of a visitor who was not signed in are not private. */
export async function dropOthersReceipts(user: string): Promise<void> {
  const drop = async (store: IDBObjectStore): Promise<number> => {
    const signedIn = await resultOf<Stored[]>(store.index("user").getAll(IDBKeyRange.lowerBound("", true)));
    const others = signedIn.filter((stored) => stored.user !== user);
    // A form may still be in its queue, and only the id keeps it from being sent again.
    for (const { order, id } of others) store.put({ order, id, user: NOBODY });
    await dropOldest(store, NOBODY);
    return others.length;
  };
  const dropIn = async (name: string): Promise<void> => {
    if (await transactIfAny(name, drop)) broadcast(name, 0);
  };
  const names = (await indexedDB.databases()).map(({ name = "" }) => name);
  await Promise.allSettled(names.filter((name) => name.startsWith(receiptDatabase(""))).map(dropIn));
}

export function receiptStore(queue: string, user = ""): ReceiptStore {
  const name = receiptDatabase(queue);
  const change = async (work: (store: IDBObjectStore) => Promise<void>): Promise<void> => {
    await transact(await openDatabase(name, upgrade), work);
    broadcast(name, 0);
  };
  const add = (stored: Stored): Promise<void> =>
    change(async (store): Promise<void> => {
      if ((await keysOf(store, "id", stored.id)).length === 0) store.add(stored);
      await dropOldest(store, user);
    });
  return {
    add(receipt): Promise<void> {
      const hasFiles = receipt.fields.some(([, value]) => value instanceof File);
      const stored = { ...receipt, user, filesUntil: hasFiles ? receipt.at + KEEP_FILES : undefined };
      // There may be no room for a second copy of a file, and Safari's private windows store none.
      return add(stored).catch(() => add(withoutFiles(stored)));
    },
    has: async (id): Promise<boolean> =>
      Boolean((await transactIfAny(name, (store) => keysOf(store, "id", id)))?.length),
    list: async (): Promise<Receipt[]> =>
      (await transactIfAny(name, (store) => resultOf(store.index("user").getAll(user)))) ?? [],
    dismiss: (ids): Promise<void> =>
      change(async (store): Promise<void> => {
        for (const key of (await Promise.all(ids.map((id) => keysOf(store, "id", id)))).flat()) store.delete(key);
      }),
    watch(listener, signal): void {
      if (signal.aborted) return;
      const channel = new BroadcastChannel(name);
      channel.onmessage = (): void => listener();
      signal.addEventListener("abort", () => channel.close());
    },
  };
}
