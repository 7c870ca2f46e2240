/** A day's backlog, a key per message, against a hand-written Dexie outbox: listing it, watching it, relaying it and cancelling it. */
import { longestPause, pauseLine } from "./blocking.mjs";
import { perBuild } from "./builds.mjs";
import { fill, ownKey } from "./handlers.mjs";
import { withDurability } from "./libraries.mjs";
import { body } from "./lines.mjs";
import { check, interleave, OURS, PROBE, race } from "./measure.mjs";
import { Dexie, liveQuery } from "./peers/dexie.js";
import { Probe } from "./probe.mjs";
import { Staging } from "./staging.mjs";

const [DAY, LARGE] = [2_000, 20_000];
/** Changes in one round of a live list. */
const CHANGES = 10;
/** Records in one commit of the probe's relay. */
const BATCH = 500;

const unique = () => `bench-${crypto.randomUUID()}`;

/** Each kind of outbox: `open(size)` gives one with so many messages, and `close` deletes it. */
const OUTBOXES = {
  ...perBuild(({ openBroker, deleteBroker }) => ({
    async open(size) {
      const broker = await openBroker(unique(), { definitions: { queues: { rows: {} } } });
      await fill(broker, size, ownKey);
      return broker;
    },
    count: (broker) => broker.count("rows"),
    close: (broker) => deleteBroker(broker.name),
  })),
  Dexie: {
    async open(size) {
      const db = new Dexie(unique());
      db.version(1).stores({ rows: "++id" });
      await db.rows.bulkAdd(Array.from({ length: size }, (_, n) => body(n)));
      return db;
    },
    count: (db) => db.rows.count(),
    close: (db) => db.delete(),
  },
  [PROBE]: {
    async open(size) {
      const probe = await Probe.open();
      await probe.fill(size);
      return probe;
    },
    count: (probe) => probe.list(),
    close: (probe) => probe.delete(),
  },
};

/** Subscribes to a live list. `shows(length)` resolves once the list is that long. */
function follow(live) {
  let [length, wake] = [-1, () => {}];
  const subscription = live.subscribe((rows) => {
    length = rows?.length;
    wake();
  });
  return {
    async shows(wanted) {
      while (length !== wanted)
        await new Promise((resolve) => {
          wake = resolve;
        });
    },
    stop: () => (subscription.unsubscribe?.bind(subscription) ?? subscription)(),
  };
}

/** A side of a line whose rounds share one outbox. `begin(outbox)` resolves with `{ work, stop? }`. */
function lasting(kind, size, begin) {
  let [outbox, job] = [];
  return {
    async before() {
      outbox ??= await OUTBOXES[kind].open(size);
      job ??= await begin(outbox);
    },
    work: () => job.work(),
    async close() {
      job?.stop?.();
      if (outbox) await OUTBOXES[kind].close(outbox);
    },
  };
}

/** A side that gets a new outbox for each round. It holds `from` messages before `work`, and must hold `to` after it. */
function fresh(kind, [from, to], work) {
  let outbox;
  return {
    async before() {
      outbox = await OUTBOXES[kind].open(from);
    },
    work: () => work(outbox),
    async after() {
      check(await OUTBOXES[kind].count(outbox), to, `the number of messages of ${kind}`);
      await OUTBOXES[kind].close(outbox);
    },
  };
}

const LISTS = {
  ...perBuild(() => async (broker) => (await broker.pending("rows").toArray()).length),
  Dexie: async (db) => (await db.rows.toArray()).length,
  [PROBE]: (probe) => probe.list(),
};

const LIVE_LISTS = {
  ...perBuild(({ watch }) => (broker) => ({
    ...follow(watch(broker, (views) => views.pending("rows").toArray())),
    add: (n) => broker.enqueue("rows", body(n), ownKey(n)),
  })),
  Dexie: (db) => ({ ...follow(liveQuery(() => db.rows.toArray())), add: (n) => db.rows.add(body(n)) }),
  [PROBE]: (probe) => ({ add: () => probe.addKeys(1), shows: () => probe.readLast() }),
};

const RELAYS = {
  ...perBuild(() => async (broker, staging) => {
    const running = broker.relay(staging.source);
    await running.idle();
    await running.stop();
  }),
  async Dexie(db, staging) {
    const source = await new Dexie(staging.source.database).open();
    await db.rows.bulkAdd(await source.table("outbox").toArray());
    await source.table("outbox").clear();
    source.close();
  },
  [PROBE]: (probe, staging) => staging.takeAll(BATCH, (count) => probe.addKeys(count)),
};

const CANCELS = {
  ...perBuild(() => (broker) => broker.cancel("rows", {})),
  Dexie: async (db) => db.rows.bulkDelete(await db.rows.toCollection().primaryKeys()),
  [PROBE]: (probe) => probe.cancel(),
};

/** `side(kind, size)` makes one side of a race. `operations` is the number in one round, if it is not the size. */
const JOBS = [
  {
    id: "live",
    title: "enqueue one more, until a watch of pending shows it",
    against: "Dexie's add and liveQuery",
    goal: 0.5,
    floor: 0.8,
    operations: CHANGES,
    side: (kind, size) =>
      lasting(kind, size, async (outbox) => {
        const { add, shows, stop } = LIVE_LISTS[kind](outbox);
        let length = size;
        await shows(length);
        const work = async () => {
          for (const end = length + CHANGES; length < end; length += 1) {
            await add(length);
            await shows(length + 1);
          }
        };
        return { work, stop };
      }),
  },
  {
    id: "list",
    title: "list all pending messages",
    against: "Dexie's toArray",
    goal: { chromium: 0.5, firefox: 0.3 },
    floor: { chromium: 0.11, firefox: 0.08 },
    side: (kind, size) =>
      lasting(kind, size, (outbox) => ({
        work: async () => check(await LISTS[kind](outbox), size, `the length of the list of ${kind}`),
      })),
  },
  {
    id: "relay-keys",
    title: "relay staged records with key and replace",
    against: "Dexie's toArray, bulkAdd to another database and clear",
    goal: 0.15,
    floor: 0.12,
    side(kind, size) {
      let staging;
      const { before, work, after } = fresh(kind, [0, size], (outbox) => RELAYS[kind](outbox, staging));
      return {
        async before() {
          staging = await Staging.filled(size, body, (n) => ({ ...ownKey(n), replace: true }));
          await before();
        },
        work,
        async after() {
          check(await staging.count(), 0, "the number of staged records");
          await Promise.all([after(), staging.delete()]);
        },
      };
    },
  },
  {
    id: "cancel",
    title: "cancel all pending messages",
    against: "Dexie's primaryKeys and bulkDelete",
    goal: 0.3,
    floor: 0.3,
    side: (kind, size) => fresh(kind, [size, 0], CANCELS[kind]),
  },
];

async function closing(sides, work) {
  try {
    return await withDurability("strict", work);
  } finally {
    for (const side of sides) await side.close?.();
  }
}

const againstDexie = ({ side, operations = DAY, title, ...shown }) => ({
  ...shown,
  title: `${title}, with 2 000 keys`,
  run(_, tell) {
    const sides = Object.fromEntries(Object.keys(OUTBOXES).map((kind) => [kind, side(kind, DAY)]));
    return closing(Object.values(sides), () =>
      race({ rounds: 5, warmUp: 1, operations, sides, rivals: ["Dexie"] }, tell),
    );
  },
});

const againstFewer = ({ id, title, side }) => ({
  id: `${id}-many`,
  title: `${title}, per message of 20 000`,
  against: "2 000 keys",
  goal: 0.67,
  floor: 0.5,
  async run(_, tell) {
    const [bare, ours] = [side(OURS, DAY), side(OURS, LARGE)];
    const { ratio, lowest, highest, rounds, bareMs, oursMs } = await closing([bare, ours], () =>
      interleave({ rounds: 3, warmUp: 0, operations: DAY, bare, ours }, tell),
    );
    const more = LARGE / DAY;
    return {
      ratio: ratio * more,
      lowest: lowest * more,
      highest: highest * more,
      rounds,
      bareMs,
      oursMs: oursMs / more,
    };
  },
});

const pauses = ({ id, title, side }) =>
  pauseLine(
    { id: `${id}-pause`, title: `${title}, with 20 000 keys: the page's longest pause`, goal: 1, floor: 0.4 },
    (measure) => {
      const ours = side(OURS, LARGE);
      return closing([ours], () =>
        measure(async () => {
          await ours.before();
          const ms = await longestPause(ours.work);
          await ours.after?.();
          return ms;
        }),
      );
    },
  );

/** Counts in one round. A single one is too short for the browser's clock. */
const COUNTS = 20;

const counting = (size, floor) => ({
  id: `count-${size}`,
  title: `count ${size} pending messages`,
  against: "Dexie's count",
  goal: 1,
  floor,
  run(_, tell) {
    const side = (kind, count) =>
      lasting(kind, size, (outbox) => ({
        async work() {
          for (let n = 0; n < COUNTS; n += 1) check(await count(outbox), size, `the count of ${kind}`);
        },
      }));
    const sides = {
      [OURS]: side(OURS, (broker) => broker.pending("rows").count()),
      Dexie: side("Dexie", OUTBOXES.Dexie.count),
    };
    return closing(Object.values(sides), () =>
      race({ rounds: 5, warmUp: 1, operations: COUNTS, sides, rivals: ["Dexie"] }, tell),
    );
  },
});

export const LINES = [...JOBS.map(againstDexie), counting(DAY, { chromium: 1.1, firefox: 0.4 }), counting(LARGE, 5)];
export const LARGE_LINES = [...JOBS.map(againstFewer), ...JOBS.map(pauses)];
