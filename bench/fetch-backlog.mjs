/** Lines of `pocket-broker/fetch` against Workbox Background Sync: sending a backlog, and queuing a write behind one. */
import { perBuild } from "./builds.mjs";
import { body } from "./lines.mjs";
import { check, race } from "./measure.mjs";
import { Queue } from "./peers/workbox.js";

/** @typedef {import("./fetch.mjs").Settings} Settings */
/** @typedef {import("./fetch.mjs").Tell} Tell */
/** @typedef {(settings: Settings, tell: Tell) => Promise<import("./fetch.mjs").Result>} Run */
/**
 * @typedef {object} Work
 * @property {number} size how many requests wait when the timing starts
 * @property {number} [wait] the milliseconds that the server takes to answer
 * @property {boolean} [keyEach] whether each request has a key of its own
 */
/**
 * @typedef {object} Backlog
 * @property {() => Promise<void>} open begins a turn, with `size` requests waiting and the link down
 * @property {(n: number) => Promise<void>} push
 * @property {() => Promise<void>} drain
 * @property {(left: number) => Promise<void>} close ends a turn, and checks how many requests wait
 * @property {() => Promise<void>} remove
 */

const ENDPOINT = "/bench-arrivals";
const WRITES = 40;
/** Milliseconds after which a line gives up waiting. */
const PATIENCE = 120_000;

/** @param {number} n @param {number} [wait] @returns {[string, RequestInit]} */
const write = (n, wait = 0) => [
  `${ENDPOINT}?n=${n}&wait=${wait}`,
  { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(body(n)) },
];

/** @returns {Promise<number[]>} the `n` of each write that the server has received since the last call */
const takeArrivals = async () => (await fetch(ENDPOINT)).json();

/** @param {string} what @param {() => Promise<boolean>} isDone @returns {Promise<void>} */
async function until(what, isDone) {
  const deadline = performance.now() + PATIENCE;
  while (!(await isDone())) {
    check(performance.now() < deadline, true, what);
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
}

/** It is closed between turns, so that none of its work slows Workbox down. @param {import("./builds.mjs").Build} build @param {Work} work @returns {Backlog} */
function ours({ createOfflineFetch, deleteBroker, isQueued }, { size, wait, keyEach }) {
  const name = `bench-${crypto.randomUUID()}`;
  /** @type {ReturnType<typeof createOfflineFetch>} */
  let offline;
  /** @type {{ messageId: string }[] | undefined} */
  let unsent;
  let isUp = false;
  /** @type {Backlog["push"]} */
  const push = async (n) => check(isQueued(await offline.fetch(...write(n, wait))), true, "that the write is queued");
  /** @param {number} count @returns {Promise<void>} */
  const settledAt = (count) =>
    until(
      `that the engine and unsent have ${count} requests`,
      async () => unsent?.length === count && (await (await offline.broker()).count("requests")) === count,
    );
  return {
    push,
    async open() {
      [isUp, unsent] = [false, undefined];
      offline = createOfflineFetch(name, {
        match: ENDPOINT,
        key: keyEach ? ({ url }) => url : undefined,
        fetch: (input, init) => (isUp ? fetch(input, init) : Promise.reject(new TypeError("Failed to fetch"))),
      });
      offline.unsent.subscribe((requests) => {
        unsent = requests;
      });
      const broker = await offline.broker();
      for (let n = await broker.count("requests"); n < size; n += 1) await push(n);
      await settledAt(size);
      // The last commits of the hand-over follow the engine's count.
      await new Promise((resolve) => setTimeout(resolve, 200));
    },
    drain() {
      isUp = true;
      return until("that flush gives 0", async () => (await offline.flush()) === 0);
    },
    async close(left) {
      await settledAt(left);
      for (const { messageId } of unsent.slice(size)) await offline.cancel({ messageId });
      await offline.close();
    },
    async remove() {
      await offline?.close();
      await deleteBroker(name);
    },
  };
}

/** @param {Work} work @returns {Backlog} */
function workbox({ size, wait }) {
  // Workbox looks for a service worker's registration. Both sides run in the page, as in a browser without Background Sync.
  globalThis.registration ??= {};
  const { transaction } = IDBDatabase.prototype;
  /** @type {Queue} */
  let queue;
  /** @type {Backlog["push"]} */
  const push = (n) => queue.pushRequest({ request: new Request(...write(n, wait)) });
  return {
    push,
    async open() {
      // Not `withDurability`, which would make its reads strict too.
      IDBDatabase.prototype.transaction = function (stores, mode, options) {
        return transaction.call(this, stores, mode, mode === "readwrite" ? { durability: "strict" } : options);
      };
      // Under a new name, its cursor need not pass the deleted records of earlier rounds.
      if (!(await queue?.size())) queue = new Queue(`bench-${crypto.randomUUID()}`, { onSync() {} });
      for (let n = await queue.size(); n < size; n += 1) await push(n);
    },
    drain: () => queue.replayRequests(),
    async close(left) {
      check(await queue.size(), left, "the number of Workbox's requests");
      for (let n = left; n > size; n -= 1) await queue.popRequest();
      IDBDatabase.prototype.transaction = transaction;
    },
    async remove() {
      IDBDatabase.prototype.transaction = transaction;
      while (await queue?.popRequest());
    },
  };
}

/**
 * @param {Work} work
 * @param {number} operations
 * @param {(backlog: Backlog) => Record<"before" | "work" | "after", () => Promise<void>>} side
 * @returns {Run}
 */
function againstWorkbox(work, operations, side) {
  return async ({ rounds, quick }, tell) => {
    const [our, their] = [perBuild((build) => ours(build, work)), workbox(work)];
    const sides = { ...perBuild((_, name) => side(our[name])), Workbox: side(their) };
    const length = quick ? { rounds: 3, warmUp: 1 } : { rounds };
    try {
      await takeArrivals();
      return await race({ ...length, operations, sides, rivals: ["Workbox"], apart: true }, tell);
    } finally {
      await their.remove();
      for (const backlog of Object.values(our)) await backlog.remove();
    }
  };
}

/** @param {Work} work @returns {Run} */
const draining = (work) =>
  againstWorkbox(work, work.size, ({ open, drain, close }) => ({
    before: open,
    work: drain,
    async after() {
      await close(0);
      const arrived = await takeArrivals();
      if (work.keyEach) arrived.sort((one, other) => one - other);
      check(arrived.join(), [...Array(work.size).keys()].join(), "what has arrived");
    },
  }));

/** @param {number} size @returns {Run} */
const queuing = (size) =>
  againstWorkbox({ size }, WRITES, ({ open, push, close }) => ({
    before: open,
    async work() {
      for (let n = size; n < size + WRITES; n += 1) await push(n);
    },
    after: () => close(size + WRITES),
  }));

export const LINES = [
  { id: "fetch-drain", title: "send a backlog of 100 writes with one key", floor: 0.45, run: draining({ size: 100 }) },
  {
    id: "fetch-drain-slow",
    title: "send a backlog of 100 writes with one key, to a server that takes 20 ms",
    floor: 0.6,
    run: draining({ size: 100, wait: 20 }),
  },
  {
    id: "fetch-drain-keys",
    title: "send a backlog of 200 writes with a key each, to a server that takes 20 ms",
    floor: 1.25,
    run: draining({ size: 200, wait: 20, keyEach: true }),
  },
  {
    id: "fetch-queue-100",
    title: "queue one write behind 100",
    floor: { chromium: 0.7, firefox: 0.45 },
    run: queuing(100),
  },
  {
    id: "fetch-queue-1000",
    title: "queue one write behind 1 000",
    floor: { chromium: 0.7, firefox: 0.45 },
    run: queuing(1_000),
  },
].map((line) => ({ ...line, against: "workbox-background-sync with strict commits", goal: 1 }));
