/** What the package adds to the engine's costs: activations, requests, watches and tabs. tests/conformance/cost has the engine's calls. */
import assert from "node:assert/strict";
import { withPages } from "../../fixtures/harness.mjs";
import { onlyInTestAll } from "../../support/quick.mjs";

const costOf = async (_h, _pb, [name, count]) => (await import("/fixtures/app-costs.mjs")).costOf(name, count);
const costsOfCalls = async (_h, _pb, count) => (await import("/fixtures/app-costs.mjs")).costsOfCalls(count);

withPages("a call reads the same beside ten times as many other messages", 1, async ([page], context) => {
  const [few, many] = [await page.step(costsOfCalls, 34), await page.step(costsOfCalls, 340)];
  for (const [name, records] of Object.entries(few)) {
    await context.test(name, () =>
      assert.ok(records > 0 && many[name] <= 1.5 * records, `${records} records, then ${many[name]}`),
    );
  }
});

withPages(
  "the work of an app costs the same beside ten times as much of something else",
  1,
  async ([page], context) => {
    for (const name of await page.step(async () => Object.keys((await import("/fixtures/app-costs.mjs")).ROWS))) {
      await context.test(name, async () => {
        const [few, many] = [await page.step(costOf, [name, 4]), await page.step(costOf, [name, 40])];
        assert.ok(few > 0 && many <= 1.5 * few, `${few} storage transactions, then ${many}`);
      });
    }
  },
);

withPages("many retained messages leave the engine, and are copied, in slices", 1, async ([page]) => {
  const { rows, most } = await page.step(async (h) => {
    const [now, most] = [
      { batches: 0, copies: 0 },
      { batches: 0, copies: 0 },
    ];
    const note = (kind) => {
      if (now[kind] === 0)
        queueMicrotask(() => {
          now[kind] = 0;
        });
      now[kind] += 1;
      most[kind] = Math.max(most[kind], now[kind]);
    };
    const body = {
      get field() {
        return note("copies");
      },
    };
    const codec = {
      id: "counting",
      encode: async (value) => new TextEncoder().encode(JSON.stringify(value)),
      decode: async (bytes) =>
        JSON.parse(new TextDecoder().decode(bytes), (_, value) => (value === "counted" ? body : value)),
    };
    const broker = await h.openShop({ counter: { retention: true } }, { codec, durability: "relaxed" });
    // Two that take turns, so that each message is a batch.
    const both = [await h.dialog(broker), await h.dialog(broker)];
    await Promise.all(Array.from({ length: 4_200 }, (_, index) => both[index % 2].send("Order", "counted")));
    // Every batch gets this field.
    Object.defineProperty(Object.prototype, "isBlocked", {
      configurable: true,
      set(value) {
        if ("validations" in this) note("batches");
        Object.defineProperty(this, "isBlocked", { value, enumerable: true, writable: true });
      },
    });
    h.afterwards(() => delete Object.prototype.isBlocked);
    const rows = await broker.transaction((tx) => tx.retained({ conversation: both[0] }).toArray());
    return { rows: rows.length, most };
  });
  assert.equal(rows, 2_100);
  assert.ok(
    Object.values(most).every((count) => count > 1 && count <= 2_048),
    JSON.stringify(most),
  );
});

withPages("a slow query is not read again after each commit of a drain, and shows its end", 1, async ([page]) => {
  const reads = await page.step(async (h, { watch }) => {
    const broker = await h.open({ definitions: { queues: { q: {} } }, durability: "relaxed" });
    await broker.enqueueMany("q", Array(300).fill(0));
    let count = 0;
    const live = watch(broker, async (views) => {
      count += 1;
      return (await views.select("q").toArray()).length;
    });
    h.afterwards(live.subscribe(() => {}));
    await broker.drain("q", () => {});
    await h.until(() => live.getSnapshot() === 0, "the empty queue");
    return count;
  });
  assert.ok(reads < 100, `${reads} reads`);
});

withPages(
  "tabs with quick handlers do not ask for each other's locks",
  3,
  async (pages) => {
    const [name, keys] = [`tabs-${Math.random()}`, 900];
    for (const page of pages) {
      await page.step(async (h, _, name) => {
        h.state.broker = await h.open({ definitions: { queues: { q: {} } }, durability: "relaxed" }, name);
      }, name);
    }
    await pages[0].step(async (h, _, keys) => {
      await Promise.all(Array.from({ length: keys }, (_, key) => h.state.broker.enqueue("q", key, { key })));
    }, keys);
    const drain = async (h) => {
      let requests = 0;
      h.patch(
        LockManager.prototype,
        "request",
        (original) =>
          function (...args) {
            requests += 1;
            return original.apply(this, args);
          },
      );
      const { handled } = await h.state.broker.drain("q", () => {});
      return { handled, requests };
    };
    const results = await Promise.all(pages.map((page) => page.step(drain)));
    const total = (field) => results.reduce((sum, result) => sum + result[field], 0);
    assert.equal(total("handled"), keys);
    assert.ok(total("requests") < 2 * keys, JSON.stringify(results));
  },
  { skip: onlyInTestAll },
);
