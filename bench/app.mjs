/** A whole app in two tabs, against the same app with Dexie. app-tab.mjs has the apps, and this file gives them a backlog. */
import { isRefused, openDexie, QUEUES } from "./app-tab.mjs";
import { BUILDS, perBuild } from "./builds.mjs";
import { body } from "./lines.mjs";
import { check, OURS, race } from "./measure.mjs";
import { openTabs } from "./tabs.mjs";

const [BACKLOG, KEYS, TABS] = [1_000, 100, 2];
const NUMBERS = Array.from({ length: BACKLOG }, (_, n) => n);
const REFUSED = NUMBERS.filter(isRefused);
const CHANGES = NUMBERS.map((n) => ({ queue: QUEUES[n % QUEUES.length], key: `row-${n % KEYS}`, body: body(n) }));

/** `fill` stores the backlog. `remove` deletes the database, and resolves with the number of changes that were left. */
const brokerStorage = ({ openBroker, deleteBroker }) => ({
  async fill(name) {
    const queues = Object.fromEntries(QUEUES.map((queue) => [queue, {}]));
    const broker = await openBroker(name, { definitions: { queues } });
    await Promise.all(CHANGES.map(({ queue, key, body }) => broker.enqueue(queue, body, { key })));
    await broker.close();
  },
  async remove(name) {
    const broker = await openBroker(name);
    const counts = await Promise.all(QUEUES.map((queue) => broker.pending(queue).count()));
    await deleteBroker(name);
    return counts.reduce((sum, count) => sum + count);
  },
});

const DEXIE_STORAGE = {
  async fill(name) {
    const db = openDexie(name);
    for (const table of QUEUES)
      await db[table].bulkAdd(CHANGES.filter(({ queue }) => queue === table).map(({ key, body }) => ({ key, body })));
    db.close();
  },
  async remove(name) {
    const db = openDexie(name);
    const counts = await Promise.all(db.tables.map((table) => table.count()));
    await db.delete();
    return counts.reduce((sum, count) => sum + count);
  },
};

function checkSent(byTab) {
  const all = byTab.flat().sort((one, two) => one - two);
  check(all.join() === NUMBERS.join(), true, "whether each change was sent once");
  for (const sent of byTab) {
    const last = [];
    for (const n of sent) {
      check(last[n % KEYS] > n, false, `whether change ${n} was overtaken`);
      last[n % KEYS] = n;
    }
  }
}

function sideOf(tabs, side, { fill, remove }) {
  let name;
  return {
    async before() {
      name = `bench-${crypto.randomUUID()}`;
      await fill(name);
      await tabs.call("open", { side, name, backlog: BACKLOG });
    },
    work: () => tabs.call("run", REFUSED),
    async after() {
      checkSent(await tabs.call("close", REFUSED));
      check(await remove(name), REFUSED.length, "the number of changes left");
    },
  };
}

const line = (id, title, ours, storages) => ({
  id,
  title,
  against: "the same app with Dexie, liveQuery and Web Locks",
  goal: 2,
  floor: 1,
  async run({ quick }, tell) {
    const tabs = await openTabs(TABS, new URL("./app-tab.mjs", import.meta.url));
    const all = Object.entries({ ...storages, Dexie: DEXIE_STORAGE });
    const sides = Object.fromEntries(all.map(([side, storage]) => [side, sideOf(tabs, side, storage)]));
    const rounds = quick ? { rounds: 1, warmUp: 0 } : { rounds: 5, warmUp: 1 };
    const settings = { ...rounds, operations: BACKLOG, sides, ours, rivals: ["Dexie"], apart: true };
    return race(settings, tell).finally(tabs.close);
  },
});

const TITLE = "an app with five queues and three live values sends a backlog in two tabs";
export const LINES = [line("app", TITLE, OURS, perBuild(brokerStorage))];
const STORAGE = brokerStorage(BUILDS[OURS]);
// Dexie's time differs much between runs, so the two languages can be compared only in the same rounds.
export const RUST_LINES = [line("rust-app", `${TITLE}, in Rust`, "Rust", { Rust: STORAGE, [OURS]: STORAGE })];
