/** A Rust handler beside a JavaScript one. `make bench ONLY=rust-…` builds the Rust side, bench/rust, with the package's Cargo profile. */
import { deleteBroker, openBroker } from "pocket-broker";
import { body } from "./lines.mjs";
import { check, race } from "./measure.mjs";

export async function loadRust() {
  const rust = await import("./rust/dist/bench_rust.js").catch((cause) => {
    throw new Error("this line needs bench/rust/dist: run `make bench ONLY=…` with its name", { cause });
  });
  await rust.default();
  return rust;
}

const openRust = async (name) => (await loadRust()).App.open(name);

/** The same methods as `App` in bench/rust. */
async function openJavaScript(name) {
  const broker = await openBroker(name, { definitions: { queues: { orders: {} } } });
  return {
    enqueue: (order, key) => broker.enqueue("orders", order, key === undefined ? { ordered: false } : { key }),
    async handle(count, maxReaders) {
      const numbers = [];
      const { promise: allHandled, resolve } = Promise.withResolvers();
      const activation = broker.activate(
        "orders",
        ([order]) => {
          if (numbers.push(order.body.n) === count) resolve();
        },
        { maxReaders },
      );
      await allHandled;
      await activation.stop();
      return numbers;
    },
    left: () => broker.count("orders"),
    close: () => broker.close(),
  };
}

function side(app, { operations, readers, keyOf }) {
  let handled;
  return {
    before: () => Promise.all(Array.from({ length: operations }, (_, n) => app.enqueue(body(n), keyOf(n)))),
    work: async () => {
      handled = await app.handle(operations, readers);
    },
    after: async () => {
      check(new Set(handled).size, operations, "messages handled");
      check(await app.left(), 0, "messages left");
    },
  };
}

async function withApp(open, work) {
  const name = `bench-${crypto.randomUUID()}`;
  const app = await open(name);
  try {
    return await work(app);
  } finally {
    await app.close();
    await deleteBroker(name);
  }
}

function line(id, title, job) {
  const run = ({ rounds }, tell) =>
    withApp(openRust, (rust) =>
      withApp(openJavaScript, (js) => {
        const sides = { JavaScript: side(js, job), Rust: side(rust, job) };
        // The sides are close, so telling them apart takes more rounds.
        return race(
          { rounds: 3 * rounds, operations: job.operations, sides, ours: "Rust", rivals: ["JavaScript"] },
          tell,
        );
      }),
    );
  return {
    id,
    title,
    against: "the same handler in JavaScript",
    goal: 1,
    floor: { chromium: 0.75, firefox: 0.9 },
    run,
  };
}

const ownKey = (n) => `row-${n}`;

export const LINES = [
  line("rust-one-key", "handle one key with one reader, in Rust", { readers: 1, keyOf: () => "row", operations: 200 }),
  line("rust-keys", "handle a key per message with one reader, in Rust", {
    readers: 1,
    keyOf: ownKey,
    operations: 100,
  }),
  line("rust-keys-8", "handle a key per message with 8 readers, in Rust", {
    readers: 8,
    keyOf: ownKey,
    operations: 200,
  }),
  line("rust-unordered-8", "handle unordered messages with 8 readers, in Rust", {
    readers: 8,
    keyOf: () => undefined,
    operations: 200,
  }),
];
