/**
 * The storage requests that the broker's layout needs for each job, in plain JavaScript and with no logic. No tuning can beat this side of a line.
 * The records are copies of those that a real broker has stored for one message.
 */
import { deleteBroker, openBroker } from "pocket-broker";
import { completed, promised } from "./bare.mjs";
import { body } from "./lines.mjs";

const STORES = ["queues", "conversations", "members", "messages", "turns"];
const SERVICE = 1;
const PAGE = 500;
const IS_FIREFOX = navigator.userAgent.includes("Firefox");

/** The keys of message `n`, which has a lane of its own. */
const keysOf = (n) => ({
  conversations: n,
  members: ["l", SERVICE, `row-${n}`, 5],
  messages: [2 * n + 1, 1, 0],
  turns: [1, 0, 5, n, 2 * n + 1],
});
const prefix = (...parts) => IDBKeyRange.bound(parts, [...parts, []]);

export class Probe {
  #db;
  #samples = {};
  /** The messages from `#first` up to `#next` are stored. */
  #first = 1;
  #next = 1;

  static async open() {
    const broker = await openBroker(`bench-${crypto.randomUUID()}`, { definitions: { queues: { rows: {} } } });
    await broker.enqueue("rows", body(0), { key: "row-0" }).finally(() => broker.close());
    const probe = new Probe();
    probe.#db = await promised(indexedDB.open(broker.name));
    await probe.#write(async (stores) => {
      for (const name of STORES) {
        probe.#samples[name] = (await promised(stores[name].getAll())).at(-1);
        stores[name].clear();
      }
    });
    return probe;
  }

  #stores(mode, durability = "strict") {
    const transaction = this.#db.transaction(STORES, mode, { durability });
    return Object.fromEntries(STORES.map((name) => [name, transaction.objectStore(name)]));
  }

  /** Every commit reads and writes the queue's counters. It must wait for its reads, because another tab may have changed what it assumes. */
  async #write(work, durability) {
    const stores = this.#stores("readwrite", durability);
    const { transaction } = stores.queues;
    const done = completed(transaction);
    const read = promised(stores.queues.get(1));
    const reads = work(stores);
    stores.queues.put(this.#samples.queues, 1);
    await Promise.all([read, reads]);
    // Firefox commits the other writes if one fails after `commit`, so their answers must come first.
    if (IS_FIREFOX) await promised(stores.queues.getKey(1));
    transaction.commit();
    await done;
  }

  #putRun({ messages }, key, order) {
    messages.put({ ...this.#samples.messages, s: SERVICE, o: order, b: [body(order)] }, key);
  }

  /** Enqueues messages with new keys in one commit, after one read shows that the keys are new. */
  addKeys(count) {
    return this.#write(async (stores) => {
      await promised(stores.members.getAllKeys(IDBKeyRange.only(keysOf(this.#next).members), count));
      for (const end = this.#next + count; this.#next < end; this.#next += 1) {
        const keys = keysOf(this.#next);
        this.#putRun(stores, keys.messages, this.#next);
        for (const name of ["conversations", "members", "turns"]) stores[name].put(this.#samples[name], keys[name]);
      }
    });
  }

  async fill(count) {
    for (let left = count; left > 0; left -= PAGE) await this.addKeys(Math.min(left, PAGE));
  }

  /** Changes a lane that exists: `adds` enqueues a message, and otherwise one is handled. */
  changeLane(adds) {
    return this.#write((stores) => {
      const read = promised(stores.conversations.get(0));
      if (adds) this.#putRun(stores, [1, 1, this.#next], this.#next++);
      stores.conversations.put(this.#samples.conversations, 0);
      return read;
    });
  }

  /** Reads the newest message. */
  async readLast() {
    const { queues, conversations, messages } = this.#stores("readonly");
    const keys = keysOf(this.#next - 1);
    await promised(queues.get(1));
    await Promise.all([conversations.get(keys.conversations), messages.get(keys.messages)].map(promised));
  }

  /** Reads all messages with their lanes, and resolves with their number. */
  async list() {
    const { conversations, messages } = this.#stores("readonly");
    const pages = [];
    for (let n = this.#first; n < this.#next; n += PAGE) {
      const runs = messages.index("order").getAll(IDBKeyRange.lowerBound([SERVICE, n]), PAGE);
      pages.push(Promise.all([runs, conversations.getAll(IDBKeyRange.lowerBound(n), PAGE)].map(promised)));
    }
    return (await Promise.all(pages)).reduce((sum, [runs]) => sum + runs.length, 0);
  }

  /** Reads all lanes, since running messages must stay, and deletes each kind of record by one range. */
  async cancel() {
    await this.#write(async ({ conversations, members, messages, turns }) => {
      await Promise.all([members.getAll(prefix("l", SERVICE)), conversations.getAll()].map(promised));
      conversations.delete(IDBKeyRange.bound(this.#first, this.#next));
      members.delete(prefix("l", SERVICE));
      messages.delete(IDBKeyRange.bound([2 * this.#first], [2 * this.#next]));
      turns.delete(prefix(1, 0));
    });
    this.#first = this.#next;
  }

  /** One commit deletes the oldest message with its lane, and reads and marks the next. Each key also takes a Web Lock. */
  async handleKey() {
    const [done, next] = [keysOf(this.#first), keysOf(this.#first + 1)];
    this.#first += 1;
    const commit = this.#write((stores) => {
      const reads = [
        stores.conversations.get(done.conversations),
        stores.conversations.get(next.conversations),
        stores.messages.get(next.messages),
      ];
      for (const [name, key] of Object.entries(done)) stores[name].delete(key);
      stores.conversations.put(this.#samples.conversations, next.conversations);
      return Promise.all(reads.map(promised));
    });
    await navigator.locks.request(`${this.#db.name} ${this.#first}`, () => commit);
  }

  /** Reads and marks the oldest messages. During `send` it takes a Web Lock for each key of a batch, and then one commit deletes them with their lanes. */
  async handleBatch(count, send) {
    const batch = Array.from({ length: count }, (_, index) => keysOf(this.#first + index));
    this.#first += count;
    const all = (name) => IDBKeyRange.bound(batch[0][name], batch.at(-1)[name]);
    let runs;
    await this.#write(async (stores) => {
      await promised(stores.turns.getAll(all("turns")));
      await promised(stores.conversations.getAll(all("conversations")));
      runs = await promised(stores.messages.getAll(all("messages")));
      for (const { conversations } of batch) stores.conversations.put(this.#samples.conversations, conversations);
    }, "relaxed");
    const [sending, released] = [send(runs), Promise.withResolvers()];
    await Promise.all([
      sending,
      ...batch.map(
        ({ conversations }) =>
          new Promise((granted) => {
            navigator.locks.request(`${this.#db.name} ${conversations}`, () => granted() ?? released.promise);
          }),
      ),
    ]);
    await this.#write(async (stores) => {
      await promised(stores.conversations.getAll(all("conversations")));
      for (const name of ["conversations", "messages", "turns"]) stores[name].delete(all(name));
      // Keys such as "row-99" and "row-100" do not sort by age, so this takes a range for each length.
      for (const keys of Map.groupBy(
        batch.map(({ members }) => members),
        (key) => key[2].length,
      ).values())
        stores.members.delete(IDBKeyRange.bound(keys[0], keys.at(-1)));
    });
    released.resolve();
  }

  delete() {
    this.#db.close();
    return deleteBroker(this.#db.name);
  }
}

/** Runs `work` with a probe of its own, and deletes that. */
export async function withProbe(work) {
  const probe = await Probe.open();
  return work(probe).finally(() => probe.delete());
}
