/** One tab of the app that app.mjs measures, written with each library. app.mjs calls the exports in both tabs. */
import { perBuild } from "./builds.mjs";
import { check } from "./measure.mjs";
import { Dexie, liveQuery } from "./peers/dexie.js";
import { loadRust } from "./rust.mjs";

export const QUEUES = ["notes", "photos", "tasks", "comments", "settings"];
/** The server refuses about one change in fifty, in all queues. */
export const isRefused = (n) => n % 53 === 0;

export function openDexie(name) {
  const db = new Dexie(name, { chromeTransactionDurability: "strict" });
  db.version(1).stores(Object.fromEntries([...QUEUES, "failed"].map((table) => [table, "++id"])));
  return db;
}

/** The lock keeps other tabs from the queue, and a single loop keeps each key's order. A row is deleted after it was sent. */
function dexieLoop(db, queue, page) {
  const table = db.table(queue);
  return navigator.locks.request(`${db.name}/${queue}`, async () => {
    for (;;) {
      const rows = await table.limit(50).toArray();
      if (rows.length === 0) return;
      for (const { id, ...change } of rows) {
        if (await page.send(change.body.n)) await table.delete(id);
        else
          await db.transaction("rw", table, db.failed, () => {
            table.delete(id);
            db.failed.add({ ...change, queue, error: "Refused" });
          });
      }
    }
  });
}

const numbersOf = (rows) => rows.map(({ body }) => body.n);
const sum = (counts) => counts.reduce((total, count) => total + count);

/** The three live values. `unsent` gives the parts that hold unsent changes, failed ones included. */
const queriesOf = (unsent, failed) => ({
  badge: async (views) => [sum(await Promise.all(unsent(views).map((part) => part.count())))],
  unsent: async (views) => numbersOf((await Promise.all(unsent(views).map((part) => part.toArray()))).flat()),
  failures: async (views) => numbersOf(await failed(views).toArray()),
});

/** Each opens the database and shows the live values on `page`. `start` starts the handlers. */
const APPS = {
  ...perBuild(({ openBroker, watch, UnrecoverableError }) => async (name, page) => {
    const broker = await openBroker(name);
    broker.addEventListener("message-failed", () => {});
    const queries = queriesOf(
      (views) => QUEUES.map((queue) => views.pending(queue)),
      (views) => views.failed(),
    );
    const stops = Object.entries(queries).map(([part, query]) => {
      const live = watch(broker, query);
      return live.subscribe((value) => (live.error ? page.fail(live.error) : value && page.show(part, value)));
    });
    const handler = async ([{ body }]) => {
      if (!(await page.send(body.n))) throw new UnrecoverableError("Refused");
    };
    return {
      start() {
        for (const queue of QUEUES)
          broker.activate(queue, handler, { recoverability: { finally: "error-queue" } }).done.catch(page.fail);
      },
      close() {
        for (const stop of stops) stop();
        return broker.close();
      },
    };
  }),

  Rust: async (name, page) => (await loadRust()).LiveApp.open(name, QUEUES, page),

  Dexie(name, page) {
    const db = openDexie(name);
    const queries = queriesOf(
      () => db.tables,
      () => db.failed,
    );
    const subscriptions = Object.entries(queries).map(([part, query]) =>
      liveQuery(query).subscribe((value) => page.show(part, value), page.fail),
    );
    let loops;
    return {
      start() {
        loops = Promise.all(QUEUES.map((queue) => dexieLoop(db, queue, page))).catch(page.fail);
      },
      async close() {
        await loops;
        for (const subscription of subscriptions) subscription.unsubscribe();
        db.close();
      },
    };
  },
};

/** Stands for the screen and the server. Each live value is a list of numbers. */
class Page {
  shown = {};
  sent = [];
  #changed = Promise.withResolvers();

  fail = (error) => this.#changed.reject(error);

  show(part, numbers) {
    this.shown[part] = numbers;
    this.#changed.resolve();
    this.#changed = Promise.withResolvers();
  }

  send(n) {
    this.sent.push(n);
    return !isRefused(n);
  }

  async shows(unsent, failures) {
    const { shown } = this;
    while (shown.badge?.[0] !== unsent || shown.unsent?.length !== unsent || shown.failures?.length !== failures)
      await this.#changed.promise;
  }
}

let [app, page] = [];

export async function open({ side, name, backlog }) {
  page = new Page();
  app = await APPS[side](name, page);
  await page.shows(backlog, 0);
}

/** Runs the handlers until this tab shows that only the refused changes are left. */
export function run(refused) {
  app.start();
  return page.shows(refused.length, refused.length);
}

/** @returns {Promise<number[]>} what this tab has sent, in order */
export async function close(refused) {
  await app.close();
  check(page.shown.badge[0], refused.length, "the badge");
  for (const part of ["unsent", "failures"])
    check([...page.shown[part]].sort((one, two) => one - two).join(), refused.join(), `the list "${part}"`);
  return page.sent;
}
