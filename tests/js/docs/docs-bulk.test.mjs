/** The code of docs/recipes/bulk-endpoint.md, in the simulation's browser, where an hour takes a moment. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { BaseWorld } from "../simulation/base-world.mjs";
import { Tab, WASM } from "../simulation/browser/tab.mjs";
import { Chance } from "../simulation/chance.mjs";
import { onlyInTestAll } from "../support/quick.mjs";

const RECIPE = readFileSync(new URL("../fixtures/bulk-endpoint.js", import.meta.url), "utf8")
  .replace(/^import (.*) from .*/gm, "const $1 = api;")
  .replace(/^export /gm, "");
const runRecipe = new (async () => {}).constructor("api", `${RECIPE} return { broker, save };`);

const MINUTE = 60_000;
const range = (length) => Array.from({ length }, (_, index) => index);
const status = (code, headers) => new Response(null, { status: code, headers });
const drop = () => Promise.reject(new TypeError("Failed to fetch"));

class Field extends BaseWorld {
  chance = new Chance(1);
  settings = { hasLocks: true, userAgent: "Firefox", storageStep: 0.05 };
  /** The values of each request, and those that the server has accepted. */
  requests = [];
  stored = [];
  /** The answer to a whole request, if any, and otherwise the status of each item. 0 leaves its result out. */
  answer = () => undefined;
  statusOf = () => 201;
  network = {
    seemsOnline: true,
    fetch: async (_tab, _url, { body }) => {
      const items = JSON.parse(body);
      const values = items.map(({ reading }) => reading.value);
      this.requests.push(values);
      await this.clock.sleep(50);
      const whole = this.answer(values);
      if (whole) return whole;
      this.stored.push(...values.filter((value) => this.statusOf(value) === 201));
      const results = items.map(({ id, reading }) => ({ id, status: this.statusOf(reading.value) }));
      return Response.json(results.filter((result) => result.status !== 0).reverse());
    },
  };

  async open() {
    this.tab?.close();
    this.tab = new Tab(this, "tab");
    const { api } = this.tab;
    const openBroker = (name, options) => api.openBroker(name, { ...options, wasm: WASM });
    this.app = await runRecipe({ ...api, openBroker });
  }

  save = (values, meters = Infinity) =>
    Promise.all(values.map((value) => this.app.save({ meter: value % meters, value })));
  pending = () => this.app.broker.pending("readings").toArray();
  states = async () => (await this.pending()).map(({ body, state }) => `${body.value} ${state}`).sort();

  async assertArrived(values) {
    assert.deepEqual([this.stored.toSorted((one, other) => one - other), await this.states()], [values, []]);
  }
}

function inField(name, story, options = {}) {
  test(name, options, async (t) => {
    const field = new Field();
    field.story = () => field.open().then(() => story(field, t));
    assert.deepEqual([...(await field.run()).violations.values()], []);
  });
}

inField("a refused, a postponed and an unanswered item cost the others no second request", async (field) => {
  field.statusOf = (value) => (field.requests.length === 1 ? { 7: 422, 8: 429, 9: 0 } : {})[value] ?? 201;
  await field.save(range(100));
  await field.clock.sleep(MINUTE);
  assert.deepEqual([field.requests, await field.states()], [[range(100), [8, 9]], ["7 failed"]]);
});

const OUTAGES = {
  503: { answer: () => status(503) },
  500: { answer: () => status(500) },
  "no answer": { answer: drop },
  "503 for each item": { statusOf: () => 503 },
};
for (const [name, outage] of Object.entries(OUTAGES)) {
  inField(
    `an hour of ${name} costs under two requests a minute, and then all items arrive`,
    async (field, t) => {
      const { answer, statusOf } = field;
      Object.assign(field, outage);
      await field.save(range(10));
      await field.clock.sleep(60 * MINUTE);
      t.diagnostic(`${field.requests.length} requests`);
      assert.ok(field.requests.length < 120);
      Object.assign(field, { answer, statusOf });
      await field.clock.sleep(MINUTE + 1_000);
      await field.assertArrived(range(10));
    },
    { skip: name !== "503" && onlyInTestAll },
  );
}

inField("a server that is down does not get every batch in halves", async (field) => {
  field.answer = drop;
  await field.save(range(100));
  await field.clock.sleep(10_000);
  assert.equal(field.requests.filter(({ length }) => length > 1 && length <= 50).length, 6);
});

inField("a server that postpones each item makes a growing backlog back off", async (field) => {
  field.statusOf = () => 503;
  for (const value of range(30)) await field.save([value]).then(() => field.clock.sleep(700));
  await field.clock.sleep(10 * MINUTE);
  assert.ok(field.requests.length < 40, `${field.requests.length} requests`);
});

inField("Retry-After holds back new items, also after `online` and a reload", async (field) => {
  field.answer = () => field.requests.length === 1 && status(429, { "Retry-After": "120" });
  for (const value of range(12)) {
    await field.save([value]);
    await field.clock.sleep(1_000);
    if (value === 8) field.tab.events.dispatchEvent(new Event("online"));
    if (value === 9) await field.open();
  }
  await field.clock.sleep(107_000);
  const applied = (await field.pending()).filter((row) => row.mayBeApplied);
  assert.deepEqual([field.requests.length, applied.length], [1, 1]);
  await field.clock.sleep(3_000);
  await field.assertArrived(range(12));
});

inField("retryNow ends the pause", async (field) => {
  field.answer = () => field.requests.length === 1 && status(503, { "Retry-After": "120" });
  await field.save(range(3)).then(() => field.clock.sleep(1_000));
  await field.app.broker.retryNow("readings").then(() => field.clock.sleep(1_000));
  await field.assertArrived(range(3));
});

const broken = () => new Response(new ReadableStream({ pull: (stream) => stream.error(new TypeError("reset")) }));
const TOO_LARGE = {
  "a drop": drop,
  "a stall": () => new Promise(() => {}),
  "a broken answer": broken,
  413: () => status(413),
};
for (const [name, fault] of Object.entries(TOO_LARGE)) {
  inField(`after ${name}, a batch shrinks until it gets through`, async (field) => {
    field.answer = (values) => values.length > 10 && fault();
    await field.save(range(40), 1);
    await field.clock.sleep(2 * MINUTE);
    assert.deepEqual(
      [field.requests.map(({ length }) => length), field.stored],
      [[40, 20, 10, 10, 20, 10, 10], range(40)],
    );
  });
}

inField("an item that crashes the server waits alone", async (field) => {
  field.answer = (values) => values.includes(7) && status(500);
  await field.save(range(20));
  await field.clock.sleep(MINUTE);
  assert.deepEqual([field.stored.length, await field.states()], [19, ["7 retrying"]]);
});

inField("a batch waits whole while the device is offline or a sign-in page answers", async (field) => {
  const page = () => new Response("<h1>Sign in</h1>", { headers: { "Content-Type": "text/html" } });
  const redirected = () => Object.defineProperty(status(204), "redirected", { value: true });
  field.answer = () => [drop, page, redirected, () => status(401)][field.requests.length - 1]?.();
  field.network.seemsOnline = false;
  await field.save(range(4)).then(() => field.clock.sleep(200));
  assert.ok((await field.pending()).every((row) => !row.mayBeApplied));
  field.network.seemsOnline = true;
  await field.clock.sleep(MINUTE);
  assert.deepEqual(field.requests, Array(5).fill(range(4)));
  await field.assertArrived(range(4));
});
