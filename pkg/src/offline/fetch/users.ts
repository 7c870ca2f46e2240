// The last user that this storage has seen. A write whose user is unknown belongs to that one.
// Each origin has its own, because two servers may know one person by two ids.
import type { Presume } from "../../broker/add-on.js";
import { safely } from "../../shared/errors.js";
import { resultOf } from "../../shared/indexed-db.js";
import type { RecordCache } from "./cache.js";
import { type Database, recordWith, type Stores } from "./database.js";
import type { RequestRecord } from "./record.js";

/** What it needs of the `RequestStore` that owns it. */
interface Store {
  readonly database: Database;
  readonly cache: RecordCache;
  recover(): Promise<unknown> | undefined;
  list(): Promise<RequestRecord[]>;
  write(durability: "strict", ids: string[], work: (stores: Stores) => Promise<void>): Promise<unknown>;
}

const keyOf = (origin: string): string => `user ${origin}`;

/** A request that was enqueued by hand may have any URL. */
const originOf = ({ request }: RequestRecord): string => safely(() => new URL(request.url).origin) ?? "";

export const lastUser = ({ state }: Stores, origin: string): Promise<string | undefined> =>
  resultOf(state.get(keyOf(origin)));

const presumedFor = (record: RequestRecord, presumedSubject: string): RequestRecord => ({
  ...record,
  request: { ...record.request, presumedSubject },
});

export class Users {
  /** By origin, the last user that this page has seen. It only chooses a write's key, so it may lag. */
  readonly seen: Map<string, string> = new Map();
  /** How often this page has seen one user follow another. */
  changes = 0;
  readonly #store: Store;

  constructor(store: Store) {
    this.#store = store;
  }

  /** Fills `seen` with the users of earlier visits. */
  async recall({ state }: Stores): Promise<void> {
    const range = IDBKeyRange.lowerBound(keyOf(""));
    const [keys, users] = await Promise.all([resultOf(state.getAllKeys(range)), resultOf(state.getAll(range))]);
    for (const [index, key] of keys.entries()) {
      const origin = `${key}`.slice(keyOf("").length);
      if (!this.seen.has(origin)) this.seen.set(origin, users[index]);
    }
  }

  readonly presume: Presume = async (id, origin, current) => {
    const store = this.#store;
    if (current !== (this.seen.get(origin) ?? current)) this.changes += 1;
    this.seen.set(origin, current);
    // The journal's requests are from before this user.
    await store.recover();
    let owner: string | undefined;
    const changed = await store.database
      .transact("strict", async (stores): Promise<boolean> => {
        const [record, last] = await Promise.all([recordWith(stores, id), lastUser(stores, origin)]);
        owner = record?.request.presumedSubject ?? last ?? current;
        if (last !== current) await this.#change(stores, origin, last ?? current, current);
        return last !== current;
      })
      .catch((error: unknown): void => {
        // A full disk must not keep the requests that would free it from being sent.
        if (owner === undefined) throw error;
      });
    if (changed) store.cache.notify();
    return owner ?? current;
  };

  /** A request has no user yet if it is older than the first one, or was enqueued on the broker itself. */
  async #change({ requests, state }: Stores, origin: string, last: string, current: string): Promise<void> {
    const unowned = (await resultOf<RequestRecord[]>(requests.getAll())).filter(
      (record) => originOf(record) === origin && !(record.request.subject ?? record.request.presumedSubject),
    );
    for (const record of unowned) requests.put(presumedFor(record, last));
    state.put(current, keyOf(origin));
    this.#store.cache.announce(unowned.map(({ id }) => id));
  }

  /** Gives a request of unknown user to the last user. */
  async release(id: string): Promise<void> {
    if (!(await this.#store.list()).some((record) => record.id === id && record.request.presumedSubject)) return;
    await this.#store.write("strict", [id], async (stores): Promise<void> => {
      const record = await recordWith(stores, id);
      const last = record && (await lastUser(stores, originOf(record)));
      if (record && last) stores.requests.put(presumedFor(record, last));
    });
  }
}
