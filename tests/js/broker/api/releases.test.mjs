/** Releases of one application open the same database, in any order and side by side. SEED=17 repeats a seed. */
import assert from "node:assert/strict";
import { inPage, withPages } from "../../fixtures/harness.mjs";
import { Chance } from "../../simulation/chance.mjs";

const SEEDS = process.env.SEED ? [Number(process.env.SEED)] : [1, 2];
const STEPS = 60;
const TYPES = ["Order", "Cancel", "Note"];
const VALIDATIONS = ["none", "json", "validator"];
/** For each kind of body, the validation that refuses it. */
const REFUSED_BY = { plain: undefined, dated: "json", bad: "validator" };

/** Every release has Order. `body` is that of the queue "jobs". */
function releaseOf(chance) {
  const types = TYPES.filter((type) => type === "Order" || chance.odds(1 / 2));
  return {
    types: Object.fromEntries(types.map((type) => [type, chance.pick(VALIDATIONS)])),
    contracts: chance.odds(1 / 2) ? ["Ordering"] : ["Ordering", "Billing"],
    body: chance.pick([undefined, "none", "validator"]),
  };
}

async function deploy(h, _, [name, { types, contracts, body }]) {
  const validate = (value) => (value.isBad ? { issues: [{ message: "bad" }] } : { value });
  const validation = (word) =>
    word === "validator" ? { "~standard": { version: 1, vendor: "test", validate } } : word;
  const each = (names, value) => Object.fromEntries(names.map((one) => [one, value(one)]));
  const known = Object.keys(types);
  const definitions = {
    messageTypes: each(known, (type) => validation(types[type])),
    contracts: each(contracts, () => each(known, () => "initiator")),
    queues: { counter: {}, kitchen: {}, jobs: body ? { body: validation(body) } : {} },
    services: { Counter: { queue: "counter" }, Kitchen: { queue: "kitchen", contracts } },
  };
  await h.state.broker?.close();
  h.state.broker = await h.open({ definitions }, name);
  h.state.known = known;
}

/** Without a type, it enqueues. Gives the code of the error, if there is one. */
async function send(h, _, { id, kind, type, contract }) {
  const { broker } = h.state;
  const body = { id, ...(kind === "dated" && { at: new Date() }), ...(kind === "bad" && { isBad: true }) };
  const dialog = type && (await h.dialog(broker, { contract }));
  const sent = dialog ? dialog.send(type, body).then(() => dialog.end()) : broker.enqueue("jobs", body);
  return sent.then(
    () => "sent",
    ({ code }) => code,
  );
}

/** Gives the ids that it has handled. */
async function handle(h, _, isByType) {
  const { broker, known } = h.state;
  const ids = [];
  const note = ({ body }) => void ids.push(body.id);
  const ignoreOthers = (messages) => messages.filter((each) => known.includes(each.messageTypeName)).forEach(note);
  const restore = h.patch(console, "warn", () => () => {});
  await broker.drain("kitchen", isByType ? Object.fromEntries(known.map((type) => [type, note])) : ignoreOthers);
  await broker.drain("jobs", { DEFAULT: note });
  restore();
  return ids;
}

inPage(
  "a message of a type that this release lacks stays ready, holds up only its conversation, and is logged and listed",
  async (h) => {
    const name = h.name();
    const open = (...types) => {
      const each = (value) => Object.fromEntries(types.map((type) => [type, value]));
      const services = { Counter: { queue: "counter" }, Kitchen: { queue: "kitchen", contracts: ["Ordering"] } };
      const [messageTypes, contracts] = [each("json"), { Ordering: each("initiator") }];
      return h.open({ definitions: { messageTypes, contracts, queues: { counter: {}, kitchen: {} }, services } }, name);
    };
    const newer = await open("Order", "Cancel");
    const older = await open("Order");
    const first = await h.dialog(newer);
    for (const [index, type] of ["Order", "Cancel", "Order"].entries()) await first.send(type, index);
    await (await h.dialog(newer)).send("Order", 3);
    const logs = [];
    h.patch(console, "warn", () => (text) => logs.push(text));
    const bodiesFor = async (broker) => {
      const bodies = [];
      await broker.drain("kitchen", (messages) => bodies.push(...messages.map(({ body }) => body)), {
        acrossKeys: true,
      });
      return bodies;
    };
    h.equal((await bodiesFor(older)).sort(), [0, 3]);
    const reason =
      'This release does not define the message type "Cancel" in the contract "Ordering". The message waits for one that does.';
    h.equal(logs, [`pocket-broker: In the queue "kitchen": ${reason}`]);
    const [{ state, attempts, lastError }] = await older.pending("kitchen").toArray();
    h.equal([state, attempts, lastError], ["ready", 0, reason]);
    h.equal(await bodiesFor(newer), [1, 2]);

    await first.send("Cancel", 4);
    await first.send("Order", 5);
    const handled = [];
    const activation = older.activate("kitchen", (messages) => handled.push(...messages.map(({ body }) => body)));
    await activation.idle();
    const [{ messageId, body }, ...others] = await older.failed().toArray();
    h.equal([body, others], [4, []]);
    h.equal(await older.discardFailed({ messageId }), 1);
    await activation.idle();
    h.equal(handled, [5]);

    await first.send("Cancel", 6);
    await activation.idle();
    await older.define({ contracts: { Ordering: { Cancel: "initiator" } } });
    await h.until(() => handled.includes(6), "the message whose type is defined now");
    await activation.stop();
  },
);

for (const seed of SEEDS) {
  withPages(`each release opens, sends what it allows, and loses no message (seed ${seed})`, 3, async (pages) => {
    const chance = new Chance(seed);
    const name = `releases-${crypto.randomUUID()}`;
    const releases = Array.from({ length: 4 }, () => releaseOf(chance));
    const running = new Map();
    const sent = [];
    const handled = [];
    for (let id = 0; id < STEPS; id += 1) {
      const page = chance.pick(pages);
      const release = running.get(page);
      if (release === undefined || chance.odds(1 / 4)) {
        running.set(page, chance.pick(releases));
        await page.step(deploy, [name, running.get(page)]);
      } else if (chance.odds(1 / 6)) {
        handled.push(...(await page.step(handle, chance.odds(1 / 2))));
      } else {
        const type = chance.pick([null, ...Object.keys(release.types)]);
        const message = {
          id,
          type,
          kind: chance.pick(Object.keys(REFUSED_BY)),
          contract: chance.pick(release.contracts),
        };
        const isRefused = (type ? release.types[type] : (release.body ?? "none")) === REFUSED_BY[message.kind];
        const what = JSON.stringify([message, release]);
        assert.equal(await page.step(send, message), isRefused ? "ValidationFailed" : "sent", what);
        if (!isRefused) sent.push(id);
      }
    }
    const [last] = pages;
    await last.step(deploy, [
      name,
      { types: { Order: "none", Cancel: "none", Note: "none" }, contracts: ["Ordering", "Billing"] },
    ]);
    handled.push(...(await last.step(handle, true)));
    assert.deepEqual(
      handled.sort((one, other) => one - other),
      sent,
    );
    await last.run(async (h) => {
      const contracts = { Ordering: { Order: "any" } };
      await h.rejects(h.state.broker.define({ contracts }), { code: "DefinitionConflict" });
    });
  });
}
