// Whose a stored request is that names no user: it belongs to the last user that the broker had seen when it was enqueued.
// A message's time can't tell, because a delay or a relay sets it anew. So a change of user notes the ids of the pending requests.
import type { Views } from "../types/broker.js";
import type { StoredRequest } from "../../shared/types/request.js";
import { type AskUser, destinationOf, NOWHERE, type Presume } from "../hooks/attempts.js";
import { safely, shown } from "../../shared/errors.js";
import { completion, resultOf } from "../../shared/indexed-db.js";
import { openDatabase } from "../../shared/opening.js";
import { type StagingObserver, stagingObservers } from "../util/staged.js";
import { usersDatabase } from "../../shared/databases.js";

/** The name of the object store, and the key of its one record. */
const STORE = "users";

interface Known {
  /** By origin, because two servers may know one person by two ids. */
  last: Map<string, string>;
  /** By message id, the user of each request that was pending when the user changed. */
  owners: Map<string, string>;
}

/** Throws once the broker is closed. */
type OpenViews = () => Pick<Views, "queues" | "pending">;

const nothingKnown = (): Known => ({ last: new Map(), owners: new Map() });

const lacksUser = (body: unknown): body is StoredRequest =>
  destinationOf({ body }) !== NOWHERE && (body as StoredRequest).subject === undefined;

export class Users {
  /** The running activations of `replay`. */
  readonly #askers: Set<{ queue: string; ask: AskUser }> = new Set();
  readonly #name: string;
  readonly #views: OpenViews;
  /** Only of a broker in memory. */
  readonly #memory: Known | undefined;
  #turn: Promise<unknown> = Promise.resolve();
  /** How often this context has changed the user. */
  #changes = 0;

  constructor(name: string, isStored: boolean, views: OpenViews) {
    this.#name = name;
    this.#views = views;
    this.#memory = isStored ? undefined : nothingKnown();
  }

  readonly presume: Presume = (messageId, origin, current) =>
    this.#inTurn(async (): Promise<string> => {
      const { last, owners } = await this.#read();
      const before = last.get(origin);
      // If this fails, as on a full disk, the next attempt repeats it.
      if (before !== current) await this.#change(origin, current).catch(() => {});
      return owners.get(messageId) ?? before ?? current;
    });

  /** From now on, `ask` says who makes the requests that this context enqueues or stages for a queue. Returns the function that ends that. */
  follow(queue: string, ask: AskUser): () => void {
    const asker = { queue, ask };
    const onStaged: StagingObserver = (id, _, staged): void => {
      if (staged?.queue === queue) this.enqueuing(queue, [staged.body], async () => [id]);
    };
    this.#askers.add(asker);
    stagingObservers().add(onStaged);
    return (): void => {
      this.#askers.delete(asker);
      stagingObservers().delete(onStaged);
    };
  }

  /** Stores the current user as the owner of these requests. Otherwise a new user's first request would count as the previous user's. */
  enqueuing(queue: string, bodies: readonly unknown[], ids: () => Promise<string[]>): void {
    const asker = [...this.#askers].find((each) => each.queue === queue);
    const request = asker && safely(() => bodies.find(lacksUser));
    if (!asker || !request) return;
    const origin = destinationOf({ body: request });
    const changes = this.#changes;
    const note = async (user: string, own: string[]): Promise<void> => {
      const { last, owners } = await this.#read();
      // A slow answer may be older than the last user.
      const isLast = last.get(origin) === user;
      if (!isLast && changes === this.#changes) await this.#change(origin, user);
      if (isLast && !own.some((id) => owners.has(id))) return;
      await this.#use("readwrite", (known) => own.map((id) => known.owners.set(id, user)));
    };
    Promise.all([asker.ask(request), ids()])
      .then(([user, own]) => (user ? this.#inTurn(() => note(user, own)) : undefined))
      // They then belong to the last user.
      .catch(() => {});
  }

  /** Gives a request to the last user. If that fails, it stays listed with its reason. */
  release(messageId: string): void {
    this.#inTurn(async (): Promise<void> => {
      const databases = this.#memory ? undefined : await indexedDB.databases?.();
      if (databases?.some(({ name }) => name === usersDatabase(this.#name)) === false) return;
      await this.#use("readwrite", ({ owners }) => owners.delete(messageId));
    }).catch(() => {});
  }

  async #change(origin: string, current: string): Promise<void> {
    const views = this.#views();
    const pending = new Set<string>();
    const unowned: string[] = [];
    for (const { name } of await views.queues()) {
      for await (const { messageId, body } of views.pending(name)) {
        pending.add(messageId);
        if (lacksUser(body) && destinationOf({ body }) === origin) unowned.push(messageId);
      }
    }
    await this.#use("readwrite", ({ last, owners }): void => {
      const before = last.get(origin) ?? current;
      last.set(origin, current);
      // This is the first user, or another tab has been quicker.
      if (before === current) return;
      this.#changes += 1;
      for (const id of owners.keys()) if (!pending.has(id)) owners.delete(id);
      for (const id of unowned) if (!owners.has(id)) owners.set(id, before);
    });
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#turn.then(work);
    this.#turn = result.catch(() => {});
    return result;
  }

  #read(): Promise<Known> {
    return this.#use("readonly", (known) => known).catch((error: unknown): Known => {
      // There is no room to create the database. That must not hold up the requests that would make room.
      if (shown(error).name === "QuotaExceededError") return nothingKnown();
      throw error;
    });
  }

  /** Keeps no connection, with which a frozen tab would block `deleteBroker`. */
  async #use<T>(mode: IDBTransactionMode, use: (known: Known) => T): Promise<T> {
    if (this.#memory) return use(this.#memory);
    // A late answer of `headers` must not bring the database back after `deleteBroker`.
    this.#views();
    const database = await openDatabase(usersDatabase(this.#name), ({ result }) => result.createObjectStore(STORE), 1);
    try {
      const transaction = database.transaction(STORE, mode, { durability: "strict" });
      const store = transaction.objectStore(STORE);
      const used = resultOf<Known | undefined>(store.get(STORE)).then((known = nothingKnown()): T => {
        const result = use(known);
        if (mode === "readwrite") store.put(known, STORE);
        return result;
      });
      return (await Promise.all([used, completion(transaction)]))[0];
    } finally {
      database.close();
    }
  }
}
