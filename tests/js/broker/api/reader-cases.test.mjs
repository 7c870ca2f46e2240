/** Runs tests/reader-cases.json on `activate` (D35). tests/README.md explains the table. */
import { readFileSync } from "node:fs";
import { inPage } from "../../fixtures/harness.mjs";

const run = async (h, pb, { policy = {}, batch, messages, more = 0, handler, seconds = 0, ...expected }) => {
  const start = Date.now();
  const timers = h.stopTimers({ now: start });
  // Without jitter, the waits are those of Rust.
  h.patch(Math, "random", () => () => 0);
  const queues = { jobs: {}, written: {}, full: { maxLength: 1 } };
  const broker = await h.open({ storage: "memory", definitions: { queues } });
  const troubles = h.collect(broker, "critical-error");
  for (const name of messages.split(" "))
    await broker.enqueue("jobs", name, name[0] === "u" ? { ordered: false } : { key: name[0] });
  for (let key = 0; key < more; key += 1)
    await broker.enqueue("jobs", "more", messages[0] === "u" ? { ordered: false } : { key });

  const errors = {
    error: (text) => new Error(text),
    unrecoverable: (text) => new pb.UnrecoverableError(text),
    later: (text) => new pb.RetryLater(text),
    in5s: (text) => new pb.RetryLater(5_000, text),
  };
  const actions = {
    ok: () => {},
    throw: ({ body }, _, kind) => Promise.reject(errors[kind](body)),
    fail: (message, tx, kind) => void tx.fail(message, errors[kind](message.body)),
    foreign: async (_, tx) => {
      const last = await broker.select("jobs", { reverse: true }).first();
      const refusal = await (async () => void tx.fail(last, new Error()))().catch((error) => error);
      h.equal(refusal?.code, "InvalidArgument");
    },
    hang: () => new Promise(() => {}),
    write: ({ body }, tx) => tx.enqueue("written", body),
    overfill: async ({ body }, tx) => {
      await broker.cancel("full", {});
      await tx.enqueue("full", body);
      await broker.enqueue("full", body);
    },
  };
  const [calls, seen] = [{}, {}];
  const handle = async (given, tx) => {
    const [names, time] = [h.bodies(given), `${(Date.now() - start) / 1_000}s:`];
    calls[time] = `${calls[time] ?? time} ${names.includes("more") ? names.length : names.join("+")}`;
    for (const message of given) {
      seen[message.body] = (seen[message.body] ?? 0) + 1;
      const step = (handler[message.body] ?? "ok").split(" ").slice(0, seen[message.body]).at(-1);
      for (const [action, kind] of step.split("+").map((each) => each.split(":")))
        await actions[action](message, tx, kind);
    }
  };
  const { handlerTimeout, maxReaders, ...recoverability } = policy;
  const options = { acrossKeys: batch !== undefined, top: batch, handlerTimeout, maxReaders, recoverability };
  const activation = broker.activate("jobs", handle, options);
  await timers.advance(seconds * 1_000);
  await activation.stop();

  const left = await broker.pending("jobs").toArray();
  const results = {
    calls: Object.values(calls),
    left: left.map(({ body, state, attempts }) => `${body} ${state} ${attempts}`),
    written: h.bodies(await broker.pending("written").toArray()),
  };
  for (const [field, actual] of Object.entries(results))
    h.equal(actual, expected[field] ?? [], `${field} ${JSON.stringify(actual)}`);
  if (expected.lastError) h.ok(left[0].lastError.includes(expected.lastError), left[0].lastError);
  h.equal(troubles, []);
};

for (const each of JSON.parse(readFileSync(new URL("../../../reader-cases.json", import.meta.url), "utf8")))
  inPage(each.name, run, { argument: { ...each, ...each.js } });
