/** Work on single messages beside a backlog of 20 000, against the same beside 2 000. */
import { BUILDS } from "./builds.mjs";
import { withBroker } from "./lines.mjs";
import { fill, NOTHING, ownKey, REQUESTS } from "./handlers.mjs";
import { check, interleave, OURS } from "./measure.mjs";

const SIZES = { bare: 2_000, ours: 20_000 };
const OPERATIONS = 100;
const definitions = { queues: { rows: {} } };

/** Handles about `OPERATIONS` messages. The readers that are running then still finish. */
async function handleSome(broker, { job, readers }) {
  const handler = job.handlerOf(BUILDS[OURS]);
  let left = OPERATIONS;
  const { promise, resolve } = Promise.withResolvers();
  const activation = broker.activate(
    "rows",
    async (...given) => {
      await handler(...given);
      left -= 1;
      if (left === 0) resolve(activation.stop());
    },
    { maxReaders: readers },
  );
  await promise;
}

async function enqueueSome(broker, { job, options }, round) {
  for (let n = 0; n < OPERATIONS; n += 1) await broker.enqueue("rows", job.bodyOf(n), options(`${round}-${n}`));
}

function line(id, title, work, { job = NOTHING, readers = 1, options = ownKey }) {
  const side = async (broker, size) => {
    await fill(broker, size, options, job);
    let before;
    return {
      before: async () => {
        before = await broker.count("rows");
      },
      work: (round) => work(broker, { job, readers, options }, round),
      after: async () =>
        check(
          Math.abs((await broker.count("rows")) - before) >= OPERATIONS,
          true,
          "whether the length of the queue has changed",
        ),
    };
  };
  const run = ({ rounds }, tell) =>
    withBroker(
      (few) =>
        withBroker(
          async (many) => {
            return interleave(
              { rounds, operations: OPERATIONS, bare: await side(few, SIZES.bare), ours: await side(many, SIZES.ours) },
              tell,
            );
          },
          { definitions },
        ),
      { definitions },
    );
  return {
    id: `${id}-many`,
    title: `${title} beside 20 000 messages`,
    against: "beside 2 000",
    goal: 0.67,
    floor: 0.5,
    run,
  };
}

export const LINES = [
  line("replay", "replay with 4 readers", handleSome, { job: REQUESTS, readers: 4 }),
  line("handle-keys", "handle a key per message", handleSome, {}),
  line("handle-one-key", "handle one key", handleSome, { options: () => ({ key: "row" }) }),
  line("enqueue", "enqueue one at a time", enqueueSome, {}),
];
