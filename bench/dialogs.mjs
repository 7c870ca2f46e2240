/** Questions and their answers, against tables of questions and answers in Dexie. On both sides, each step is a commit. */
import { SystemMessage } from "pocket-broker";
import { perBuild, withBrokers } from "./builds.mjs";
import { body } from "./lines.mjs";
import { check, race } from "./measure.mjs";
import { Dexie, liveQuery } from "./peers/dexie.js";

const definitions = { queues: { counter: {}, kitchen: {} } };
const ORDERING = { from: "counter", to: "kitchen" };
/** The handlers of `requests` that run at the same time. */
const READERS = 8;

/** Each side gives `ask(n)`, which resolves with the `n` of the answer, and may give `stop()`. */
const REQUESTS = {
  broker(broker) {
    const answer = async (order, tx) => {
      await tx.send(order, "DEFAULT", body(order.body.n));
      await tx.endConversation(order);
    };
    const kitchen = broker.activate("kitchen", { DEFAULT: answer }, { maxReaders: READERS });
    return {
      ask: async (n) => (await broker.request(ORDERING, "DEFAULT", body(n))).body.n,
      stop: () => kitchen.stop(),
    };
  },

  /** Live queries wake both sides, so the service could be in another tab. One of them serves all callers. */
  dexie(db) {
    const answer = ({ id, dialog, body: { n } }) =>
      db.transaction("rw", db.kitchen, db.counter, () => {
        db.kitchen.delete(id);
        db.counter.add({ dialog, body: body(n) });
      });
    const serve = async () => {
      for (;;) {
        const orders = await db.kitchen.limit(READERS).toArray();
        if (orders.length === 0) return;
        await Promise.all(orders.map(answer));
      }
    };
    const waiting = new Map();
    const deliver = async (answers) => {
      const own = answers.map((row) => ({ ...row, resolve: waiting.get(row.dialog) })).filter(({ resolve }) => resolve);
      if (own.length === 0) return;
      for (const { dialog } of own) waiting.delete(dialog);
      await db.counter.bulkDelete(own.map(({ id }) => id));
      for (const { resolve, body } of own) resolve(body.n);
    };
    let [isWoken, serving] = [false];
    const wake = (count) => {
      if (count === 0 || isWoken) return;
      isWoken = true;
      serving = navigator.locks.request(db.name, () => {
        isWoken = false;
        return serve();
      });
    };
    const subscriptions = [
      liveQuery(() => db.kitchen.count()).subscribe(wake),
      liveQuery(() => db.counter.toArray()).subscribe(deliver),
    ];
    return {
      async ask(n) {
        const dialog = crypto.randomUUID();
        const answered = new Promise((resolve) => waiting.set(dialog, resolve));
        await db.kitchen.add({ dialog, body: body(n) });
        return answered;
      },
      stop() {
        for (const subscription of subscriptions) subscription.unsubscribe();
        return serving;
      },
    };
  },
};

/** Three transactions: begin and ask; receive, answer and end; receive and end. */
const DIALOG = {
  broker: (broker) => ({
    async ask(n) {
      await broker.transaction(async (tx) => (await tx.beginDialog(ORDERING)).send("DEFAULT", body(n)));
      await broker.transaction(async (tx) => {
        const [order] = await tx.receive("kitchen");
        await tx.send(order, "DEFAULT", body(order.body.n));
        await tx.endConversation(order);
      });
      return broker.transaction(async (tx) => {
        const [answer, end] = await tx.receive("counter", { top: 2 });
        check(end.messageTypeName, SystemMessage.EndDialog, "the last message");
        await tx.endConversation(answer);
        return answer.body.n;
      });
    },
  }),

  dexie: (db) => ({
    async ask(n) {
      await db.transaction("rw", db.dialogs, db.kitchen, () => {
        const dialog = crypto.randomUUID();
        db.dialogs.add({ id: dialog, ...ORDERING, state: "open" });
        db.kitchen.add({ dialog, body: body(n) });
      });
      await db.transaction("rw", db.tables, async () => {
        const order = await db.kitchen.toCollection().first();
        const dialog = await db.dialogs.get(order.dialog);
        check(dialog.state, "open", "the state of the dialog");
        db.kitchen.delete(order.id);
        db.counter.add({ dialog: dialog.id, body: body(order.body.n) });
        db.dialogs.put({ ...dialog, state: "ended" });
      });
      return db.transaction("rw", db.dialogs, db.counter, async () => {
        const answer = await db.counter.toCollection().first();
        check((await db.dialogs.get(answer.dialog)).state, "ended", "the state of the dialog");
        db.counter.delete(answer.id);
        db.dialogs.delete(answer.dialog);
        return answer.body.n;
      });
    },
  }),
};

const together = (numbers, ask) => Promise.all(numbers.map(ask));
async function inTurn(numbers, ask) {
  const answers = [];
  for (const n of numbers) answers.push(await ask(n));
  return answers;
}

function line({ job, pace, operations, ...shown }) {
  const numbers = Array.from({ length: operations }, (_, n) => n);
  const side = (begin, left) => {
    let [running, answers] = [];
    return {
      before() {
        running = begin();
      },
      async work() {
        answers = await pace(numbers, running.ask);
      },
      async after() {
        await running.stop?.();
        check(answers.join(), numbers.join(), "the list of answers");
        check((await left()).flat().length, 0, "the number of records left");
      },
    };
  };
  const run = ({ quick, rounds }, tell) =>
    withBrokers(
      (brokers) => {
        const db = new Dexie(`bench-${crypto.randomUUID()}`, { chromeTransactionDurability: "strict" });
        db.version(1).stores({ dialogs: "id", counter: "++id", kitchen: "++id" });
        const sides = {
          Dexie: side(
            () => job.dexie(db),
            () => Promise.all(db.tables.map((table) => table.toArray())),
          ),
          ...perBuild((_, name) =>
            side(
              () => job.broker(brokers[name]),
              () => brokers[name].conversations().toArray(),
            ),
          ),
        };
        const settings = { ...(quick ? { rounds: 3, warmUp: 1 } : { rounds }), operations, sides, rivals: ["Dexie"] };
        return race(settings, tell).finally(() => db.delete());
      },
      { definitions },
    );
  return { ...shown, against: "tables of questions and answers in Dexie", run };
}

export const LINES = [
  line({
    id: "requests",
    title: "100 concurrent requests",
    job: REQUESTS,
    pace: together,
    operations: 100,
    goal: 1,
    floor: 0.2,
  }),
  line({
    id: "dialog",
    title: "a dialog from its beginning to its end",
    job: DIALOG,
    pace: inTurn,
    operations: 30,
    goal: 1,
    floor: 0.17,
  }),
];
