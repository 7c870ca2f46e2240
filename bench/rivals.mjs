/** Lines against the libraries that somebody might pick instead: the same work, bodies and durability for all, in turns. */
import { BUILDS, perBuild } from "./builds.mjs";
import { BARE, LIBRARIES, withDurability } from "./libraries.mjs";
import { body } from "./lines.mjs";
import { check, OURS, PROBE, race } from "./measure.mjs";
import { withProbe } from "./probe.mjs";

const ALL = Object.keys(LIBRARIES);
/** The others would need a transaction for each value. */
const WITH_BATCHES = [OURS, BARE, "idb", "Dexie"];

/** Random, since browsers compress what they store. */
const noise = (bytes) => Array.from({ length: bytes / 32 }, () => crypto.randomUUID().replaceAll("-", "")).join("");

/** What is timed, and whether the queue is filled for it first. */
const oneByOne = { work: async (queue, values) => { for (const value of values) await queue.add(value); } };
const unawaited = { work: (queue, values) => Promise.all(values.map((value) => queue.add(value))) };
const batch = { work: (queue, values) => queue.addMany(values) };
const taking = (top, filling) => ({
  fill: filling.work,
  work: async (queue, values) => {
    for (let at = 0; at < values.length; at += top) check((await queue.take(top))[top - 1].n, values[at + top - 1].n, "the value taken");
  },
});

function line({ job: { fill, work }, operations, libraries = ALL, rivals, bytes = 0, step, ...shown }) {
  const run = async (rounds, tell, probe) => {
    const opened = [];
    try {
      for (const library of new Set([...Object.keys(BUILDS), ...libraries])) {
        const database = `bench-${crypto.randomUUID()}`;
        opened.push({ library, database, queue: await LIBRARIES[library](database) });
      }
      const notes = Array.from({ length: operations }, () => (bytes === 0 ? {} : { note: noise(bytes) }));
      const side = (queue) => {
        let values;
        return {
          before: (round) => {
            values = notes.map((note, index) => ({ ...body(round * operations + index), ...note }));
            return fill?.(queue, values);
          },
          work: () => work(queue, values),
          after: async (round) => check(await queue.count(), fill ? 0 : (round + 1) * operations, "the length of the queue"),
        };
      };
      const sides = Object.fromEntries(opened.map(({ library, queue }) => [library, side(queue)]));
      if (step) sides[PROBE] = { work: async () => { for (let n = 0; n < operations; n += 1) await step(probe); } };
      return await race({ rounds, operations, rivals, sides }, tell);
    } finally {
      for (const { database, queue } of opened) {
        await queue.close();
        indexedDB.deleteDatabase(database);
      }
    }
  };
  return { ...shown, against: rivals[0], run: ({ rounds }, tell) => withDurability("strict", () => withProbe((probe) => run(rounds, tell, probe))) };
}

/** A new worker has nothing loaded, and the server lets nothing be cached. Starting the worker is not timed. */
export function coldStart(library) {
  let worker;
  let database;
  const answer = () => new Promise((resolve, reject) => {
    worker.onmessage = ({ data }) => resolve(data);
    worker.onerror = ({ message }) => reject(new Error(message));
  });
  return {
    before: () => {
      database = `bench-${crypto.randomUUID()}`;
      worker = new Worker(new URL("./cold-start.mjs", import.meta.url), { type: "module" });
      return answer();
    },
    work: () => {
      worker.postMessage({ library, database });
      return answer();
    },
    after: async () => {
      worker.postMessage({});
      check(await answer(), 1, "the length of the queue");
      worker.terminate();
      for (const name of [database, `pocket-broker:outbox:${database}`]) indexedDB.deleteDatabase(name);
    },
  };
}

export const LINES = [
  line({ id: "enqueue", title: "enqueue one at a time", job: oneByOne, operations: 100, rivals: ["Dexie"], step: (probe) => probe.changeLane(true), goal: 0.75, floor: 0.4 }),
  line({ id: "enqueue-100k", title: "enqueue one at a time, 100 KiB", job: oneByOne, operations: 10, bytes: 102_400, libraries: [OURS, BARE, "Dexie"], rivals: [BARE], goal: 0.8, floor: 0.35 }),
  line({ id: "enqueue-un-awaited", title: "enqueue 1 000 un-awaited", job: unawaited, operations: 1_000, libraries: [OURS, "localForage"], rivals: ["localForage"], goal: 50, floor: { chromium: 13, firefox: 6 } }),
  line({ id: "enqueue-batch", title: "enqueue 10 000 as one batch", job: batch, operations: 10_000, libraries: [OURS, BARE], rivals: [BARE], goal: 8, floor: { chromium: 8, firefox: 3 } }),
  line({ id: "enqueue-batch-dexie", title: "enqueue 1 000 as one batch", job: batch, operations: 1_000, libraries: [OURS, "Dexie"], rivals: ["Dexie"], floor: { chromium: 5, firefox: 2.5 } }),
  line({ id: "take-hundreds", title: "take and finish in hundreds", job: taking(100, batch), operations: 2_000, libraries: WITH_BATCHES, rivals: [BARE], goal: 1.2, floor: { chromium: 0.9, firefox: 0.45 } }),
  {
    id: "cold-start",
    title: "import, instantiate, open, first enqueue",
    against: "Dexie",
    goal: 0.77,
    floor: { chromium: 0.32, firefox: 0.15 },
    run: ({ rounds }, tell) => race({ rounds, operations: 1, rivals: ["Dexie"], sides: { ...perBuild((_, name) => coldStart(name)), Dexie: coldStart("Dexie") } }, tell),
  },
];
