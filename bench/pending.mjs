/** Lines about one key of a queue: listing, cancelling and replacing its message cost the same, however many other keys there are. */
import { deleteBroker, openBroker, UnrecoverableError } from "pocket-broker";
import { body } from "./lines.mjs";
import { check, interleave, WARM_UP } from "./measure.mjs";

/**
 * @typedef {object} Queue A database of its own with one message for each key.
 * @property {import("pocket-broker").Broker} broker
 * @property {string[]} ready The keys whose message is ready, in the order in which they were enqueued.
 * @property {() => Promise<void>} checkCounts Throws unless it has as many ready, delayed and failed messages as at the start.
 * @property {number} turn Rounds so far, of all lines.
 */

const QUEUE = "changes";
const FEW = 10;
/** Calls that share commits while a queue is filled. */
const PIECE = 5_000;
const YEAR = 365 * 86_400_000;
/** The ready keys among ten. A round can cancel no more, so there are more rounds than in other lines. */
const OPERATIONS = 8;
const MORE_ROUNDS = 5;
/** Its multiples, modulo 1, cover the range from 0 to 1 evenly. */
const GOLDEN_RATIO = (1 + Math.sqrt(5)) / 2;

/**
 * One key in ten is delayed. One in a hundred, and one of ten keys, is in the error queue.
 * @param {import("pocket-broker").Broker} broker
 * @param {number} size
 * @returns {Promise<Queue>}
 */
async function fill(broker, size) {
  const [ready, delayed, failed] = [[], [], []];
  for (let n = 0; n < size; n += 1) (n % 100 === 3 ? failed : n % 10 === 7 ? delayed : ready).push(`note-${n}`);
  const enqueue = async (keys, options) => {
    for (let done = 0; done < keys.length; done += PIECE) {
      await Promise.all(
        keys.slice(done, done + PIECE).map((key, n) => broker.enqueue(QUEUE, body(done + n), { key, ...options })),
      );
    }
  };
  await enqueue(failed);
  // Without a listener these failures are logged as errors, which would end the run.
  broker.addEventListener("message-failed", () => {});
  await broker.drain(
    QUEUE,
    () => {
      throw new UnrecoverableError("Refused");
    },
    { maxReaders: 16, recoverability: { finally: "error-queue" } },
  );
  await enqueue(delayed, { delay: YEAR });
  await enqueue(ready);
  const checkCounts = async () => {
    const stats = await broker.stats();
    check(await broker.count(QUEUE, { status: 1 }), ready.length, "ready messages");
    check(stats.delayed, delayed.length, "delayed messages");
    check(stats.failed, failed.length, "failed messages");
  };
  await checkCounts();
  return { broker, ready, checkCounts, turn: 0 };
}

/** Filling takes longer than measuring, so the three lines use the same queues. Each leaves one message for each key. */
const shared = {
  /** @type {Map<number, Queue>} */
  queues: new Map(),
  /** @type {string[]} */
  names: [],

  /** @param {number} size */
  async queue(size) {
    if (!this.queues.has(size)) {
      const broker = await openBroker(`bench-${crypto.randomUUID()}`, {
        definitions: { queues: { [QUEUE]: {} } },
        durability: "strict",
      });
      this.names.push(broker.name);
      this.queues.set(size, await fill(broker, size));
    }
    return this.queues.get(size);
  },

  async release() {
    this.queues.clear();
    for (const name of this.names.splice(0)) await deleteBroker(name);
  },
};

/**
 * Keys at equal distances over the whole queue, from another start in each round.
 * @param {Queue} queue
 * @returns {string[]}
 */
function nextKeys(queue) {
  const { ready } = queue;
  queue.turn += 1;
  const start = Math.floor(((queue.turn * GOLDEN_RATIO) % 1) * ready.length);
  return Array.from(
    { length: OPERATIONS },
    (_, n) => ready[(start + Math.floor((n * ready.length) / OPERATIONS)) % ready.length],
  );
}

const pendingOf = (broker, key) => broker.pending(QUEUE, { key }).toArray();

/** `call` is timed. `after` checks its answer, and puts back what it removed. */
const CALLS = {
  pending: {
    call: pendingOf,
    after: (_, key, rows) =>
      check(rows.map((row) => `${row.key} ${row.state}`).join(), `${key} ready`, "what is pending"),
  },
  cancel: {
    call: (broker, key) => broker.cancel(QUEUE, { key }),
    async after(broker, key, count) {
      check(count, 1, `messages cancelled for ${key}`);
      await broker.enqueue(QUEUE, body(0), { key });
    },
  },
  replace: {
    call: (broker, key) => broker.enqueue(QUEUE, body(0), { key, replace: true }),
    after: async (broker, key, id) =>
      check((await pendingOf(broker, key)).map((row) => row.messageId).join(), id, `what is pending for ${key}`),
  },
};

export const LINES = Object.entries(CALLS).map(([name, { call, after }]) => ({
  id: `key-${name}`,
  title: `${name} for one key among many`,
  against: `among ${FEW}`,
  goal: 0.67,
  floor: 0.54,
  shared,
  async run({ rounds, largest }, tell) {
    const side = async (size) => {
      const queue = await shared.queue(size);
      let keys;
      let answers;
      return {
        before() {
          [keys, answers] = [nextKeys(queue), []];
        },
        async work() {
          for (const key of keys) answers.push(await call(queue.broker, key));
        },
        async after() {
          await Promise.all(keys.map((key, n) => after(queue.broker, key, answers[n])));
          await queue.checkCounts();
        },
      };
    };
    const sides = { bare: await side(FEW), ours: await side(Math.max(FEW, largest)) };
    return interleave(
      { rounds: MORE_ROUNDS * rounds, warmUp: MORE_ROUNDS * WARM_UP, operations: OPERATIONS, ...sides },
      tell,
    );
  },
}));
