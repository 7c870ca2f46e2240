/** Lines about `after`: a message costs the same, however many others wait beside it or behind it. */
import { body, withBroker } from "./lines.mjs";
import { check, median, timed } from "./measure.mjs";

/** @import { Broker } from "pocket-broker" */
/** @typedef {(broker: Broker, size: number) => Promise<number>} Scenario Resolves with the milliseconds of its timed part. */

const OPTIONS = { definitions: { queues: { parents: {}, rows: {} } }, durability: "strict" };
const PARENT = { queue: "parents", key: "parent" };
const [FEW, MANY] = [1_000, 10_000];

/** @type {(broker: Broker, size: number, after: (n: number) => unknown) => Promise<void>} Each message has its own key, and none can run yet. */
async function fill(broker, size, after) {
  await broker.enqueue(PARENT.queue, body(0), { key: PARENT.key });
  await Promise.all(
    Array.from({ length: size }, (_, n) => broker.enqueue("rows", body(n), { key: n, after: after(n) })),
  );
  check((await broker.receive("rows")).length, 0, "messages received before their parent");
}

/** @type {Scenario} Only the parent's handling is timed, because that of the children would hide the cost of their release. */
async function children(broker, size) {
  await fill(broker, size, () => PARENT);
  const ms = await timed(() => broker.drain(PARENT.queue, () => {}));
  check(
    (await broker.pending("rows").toArray()).filter(({ state, blockedBy }) => state === "ready" && blockedBy === null)
      .length,
    size,
    "children released",
  );
  return ms;
}

/** @type {Scenario} */
async function chain(broker, size) {
  await fill(broker, size, (n) => (n === 0 ? PARENT : n - 1));
  await broker.drain(PARENT.queue, () => {});
  let inOrder = 0;
  const ms = await timed(() =>
    broker.drain("rows", ([{ key }]) => {
      if (Number(key) === inOrder) inOrder += 1;
    }),
  );
  check(inOrder, size, "messages handled in order");
  return ms;
}

/** @type {(scenario: Scenario, rounds: number, shown: {id: string, title: string}) => object} Each large run lies between two small ones. */
const line = (scenario, rounds, shown) => ({
  ...shown,
  against: "1 000",
  goal: 0.67,
  floor: 0.54,
  async run(_, tell) {
    const perMessage = async (size) => (await withBroker((broker) => scenario(broker, size), OPTIONS)) / size;
    // The first run only warms up.
    await perMessage(FEW);
    const [few, many] = [[await perMessage(FEW)], []];
    while (many.length < rounds) {
      many.push(await perMessage(MANY));
      few.push(await perMessage(FEW));
      tell(many.length, rounds);
    }
    const ratios = many.map((ms, round) => (few[round] + few[round + 1]) / 2 / ms);
    return {
      ratio: median(ratios),
      lowest: Math.min(...ratios),
      highest: Math.max(...ratios),
      rounds,
      bareMs: median(few),
      oursMs: median(many),
    };
  },
});

export const LINES = [
  line(children, 3, { id: "after-children", title: "release 10 000 children of one parent, per message" }),
  line(chain, 1, { id: "after-chain", title: "handle a chain of 10 000, per message" }),
];
