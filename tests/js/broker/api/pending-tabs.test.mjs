/** Pending messages across real tabs: `cancel` and `replace` against running handlers, tabs that die, and hold. */
import assert from "node:assert/strict";
import { crash, discard, openTab } from "../../fixtures/crashing.mjs";
import { withPages, withoutLocks } from "../../fixtures/harness.mjs";

const ROUNDS = 120;

/** Opens the broker on the real clock, and keeps it in `h.state` with the exports of fixtures/notes.mjs. */
const openHere = async (h, _, name) => {
  const t = await import("/fixtures/notes.mjs");
  Object.assign(h.state, { t, broker: await t.open({ clock: undefined }, name) });
  return h.state.broker.name;
};

/** The first page owns the database, and deletes it when the test is over. */
async function openAll([first, ...others]) {
  const name = await first.step(openHere);
  for (const page of others) await page.step(openHere, name);
  return name;
}

/** Activates "notes" with a handler that stays in its first call until `h.state.gate` settles. Resolves once it runs. */
const startSlowHandler = (h, _, options) =>
  new Promise((running) => {
    Object.assign(h.state, { gate: Promise.withResolvers(), handled: [] });
    h.state.activation = h.state.broker.activate(
      "notes",
      async (messages) => {
        running(h.bodies(messages));
        await h.state.gate.promise;
        h.state.handled.push(...h.bodies(messages));
      },
      options,
    );
  });

const states = ({ state: { t, broker } }) => t.states(broker);

withPages("a watch of `pending` follows what another tab does", 2, async ([watching, acting]) => {
  await openAll([watching, acting]);
  await watching.step(async ({ state }) => {
    state.shows = state.t.follow(state.broker);
    await state.shows([]);
  });
  const steps = [
    ["broker.enqueue('notes', 1, { key: 'a', delay: t.HOUR })", ["1 delayed"]],
    ["broker.enqueue('notes', 2, { key: 'a', replace: true })", ["2 ready"]],
    ["broker.drain('notes', t.fail, t.RETRY)", ["2 retrying"]],
    ["broker.retryNow('notes')", ["2 ready"]],
    ["broker.drain('notes', t.refuse)", ["2 failed"]],
    ["broker.discardFailed({})", []],
  ];
  for (const [call, expected] of steps) {
    await acting.step(`({ state: { t, broker } }) => ${call}`);
    await watching.step(({ state }, _, { call, expected }) => state.shows(expected, call), { call, expected });
  }
});

withPages(
  "cancel and replace leave the messages of a handler in another tab, and do not wait for it",
  2,
  async ([user, worker]) => {
    await openAll([user, worker]);
    const ids = await user.step(({ state }) => state.broker.enqueueMany("notes", [1, 2, 3, 4, 5], { key: "a" }));
    assert.deepEqual(await worker.step(startSlowHandler, { top: 2 }), [1, 2]);
    // The handler ends only after this step, so a call that waited for it would never return.
    await user.step(async (h, _, ids) => {
      const { broker, t } = h.state;
      const cancel = (filter) => broker.cancel("notes", filter);
      h.equal(
        [
          await cancel({ messageId: ids[1] }),
          await cancel({ messageId: ids[3] }),
          await cancel({ key: "a" }),
          await cancel({}),
        ],
        [0, 1, 2, 0],
      );
      for (const body of [6, 7]) await broker.enqueue("notes", body, { key: "a", replace: true });
      h.equal([await broker.retryNow("notes"), await t.states(broker)], [0, ["1 ready", "2 ready", "7 ready"]]);
    }, ids);
    await worker.step(async (h) => {
      const failures = h.collect(h.state.broker, "message-failed");
      h.state.gate.resolve();
      await h.until(async () => (await h.state.broker.count("notes")) === 0, "the handlers");
      h.equal([h.state.handled, failures], [[1, 2, 7], []]);
    });
  },
);

withPages("a message that runs in another tab gets no further attempt after a cancel", 2, async ([user, worker]) => {
  await openAll([user, worker]);
  await user.step(({ state }) => state.broker.enqueue("notes", 1, { key: "a" }));
  await worker.step(startSlowHandler, { recoverability: { immediateRetries: 0, timeIncrease: 3_600_000 } });
  assert.equal(await user.step(({ state }) => state.broker.cancel("notes", { key: "a" })), 0);
  assert.deepEqual(await user.step(states), ["1 ready"]);
  await worker.step(({ state }) => state.gate.reject(new Error("broken")));
  await user.step((h) => h.state.t.follow(h.state.broker)([]));
});

/** Records each body whose handler starts. The handler's commit copies it to "other". */
const startHandlers = (h) => {
  h.state.started = [];
  h.state.failures = h.collect(h.state.broker, "message-failed");
  h.state.broker.activate(
    "notes",
    async ([{ body }], tx) => {
      h.state.started.push(body);
      await tx.enqueue("other", body);
    },
    { maxReaders: 2 },
  );
};

/** Waits for the queue to be empty. Checks that each handler that started has committed, and returns the bodies in the order of commits. */
async function handledBy(pages) {
  const committed = await pages[0].step(async (h) => {
    await h.until(async () => (await h.state.broker.count("notes")) === 0, "the handlers", 30_000);
    return h.bodies(await h.state.broker.select("other").toArray());
  });
  const started = [];
  for (const page of pages) {
    started.push(
      ...(await page.step((h) => {
        h.equal(h.state.failures, []);
        return h.state.started;
      })),
    );
  }
  assert.deepEqual(started.toSorted(), committed.toSorted(), "no handler ran in vain");
  return committed;
}

withPages(
  "of a cancel and the handlers of two tabs, exactly one gets each message, and the count says which",
  2,
  async (pages, context) => {
    await openAll(pages);
    for (const page of pages) await page.step(startHandlers);
    const outcomes = (
      await Promise.all(
        pages.map((page, who) =>
          page.step(
            async ({ state: { broker } }, _, { who, rounds }) => {
              const outcomes = [];
              for (let round = 0; round < rounds; round += 1) {
                const [body, key] = [`${who} ${round}`, `${who} ${round % 3}`];
                const enqueuing = broker.enqueue("notes", body, { key });
                // The cancel comes at once, after the commit, or up to three reads later.
                const messageId = round % 5 === 0 ? undefined : await enqueuing;
                for (let reads = 1; reads < round % 5; reads += 1) await broker.count("notes");
                outcomes.push([body, await broker.cancel("notes", messageId && round % 2 ? { messageId } : { key })]);
                await enqueuing;
              }
              return outcomes;
            },
            { who, rounds: ROUNDS },
          ),
        ),
      )
    ).flat();
    const handled = await handledBy(pages);
    context.diagnostic(`handlers won ${handled.length} of ${outcomes.length}`);
    assert.deepEqual(
      outcomes.filter(([body, count]) => count + handled.filter((each) => each === body).length !== 1),
      [],
    );
  },
);

withPages(
  "two tabs replace while both handle: nothing is handled twice or out of order, and the last of each key is never lost",
  2,
  async (pages, context) => {
    await openAll(pages);
    for (const page of pages) await page.step(startHandlers);
    const EDITS = 4;
    await Promise.all(
      pages.map((page, who) =>
        page.step(
          async ({ state: { broker } }, _, { who, keys, edits }) => {
            for (let key = 0; key < keys; key += 1) {
              for (let edit = 0; edit < edits; edit += 1) {
                const replace = (on) =>
                  on.enqueue("notes", `${who} ${key}:${edit}`, { key: `${who} ${key}`, replace: true });
                await (key % 2 ? broker.transaction(replace) : replace(broker));
                for (let reads = 0; reads < key % 3; reads += 1) await broker.count("notes");
              }
            }
          },
          { who, keys: ROUNDS / EDITS, edits: EDITS },
        ),
      ),
    );
    const handled = await handledBy(pages);
    context.diagnostic(`${handled.length} of ${2 * ROUNDS} edits were handled`);
    const byKey = new Map();
    for (const [key, edit] of handled.map((body) => body.split(":")))
      byKey.set(key, [...(byKey.get(key) ?? []), Number(edit)]);
    assert.equal(byKey.size, (2 * ROUNDS) / EDITS);
    for (const [key, edits] of byKey) assert.deepEqual(edits, [...new Set([...edits, EDITS - 1])].sort(), `key ${key}`);
  },
);

withPages(
  "the message of a handler whose tab has died can be cancelled, and its attempt does not count against the next",
  1,
  async ([home]) => {
    const name = await openAll([home]);
    await home.step(({ state }) => state.broker.enqueueMany("notes", [1, 2], { key: "a" }));
    const doomed = await openTab();
    try {
      await doomed.step(openHere, name);
      await doomed.step(startSlowHandler);
      assert.equal(await home.step(({ state }) => state.broker.cancel("notes", { key: "a" })), 1);
      await crash(doomed);
    } finally {
      await discard(doomed);
    }
    await home.step(async (h, _, withoutLocks) => {
      const { broker, t } = h.state;
      // Without Web Locks, the handler counts as running until its lease is over.
      if (withoutLocks) h.stopClock()(t.HOUR);
      await h.until(
        async () => (await broker.groups().toArray()).every(({ heldBy }) => heldBy === null),
        "the release of the group",
      );
      await broker.enqueue("notes", 3, { key: "a" });
      h.equal(await broker.cancel("notes", { messageId: (await broker.pending("notes").first()).messageId }), 1);
      const seen = [];
      await broker.drain("notes", ([{ body, attempts }]) => {
        seen.push([body, attempts]);
      });
      h.equal([seen, await t.states(broker)], [[[3, 0]], []]);
    }, withoutLocks);
  },
);

withPages(
  "a hold survives a reload, holds in a tab with other options, and ends in every tab by retryNow or cancel",
  2,
  async ([other, holding]) => {
    const name = await openAll([other, holding]);
    await other.step((h) => {
      h.state.events = h.collect(h.state.broker, "message-failed");
    });
    await holding.step(async ({ state: { broker, t } }) => {
      for (const key of "ab") await broker.enqueueMany("notes", [`${key}1`, `${key}2`], { key });
      await broker.drain("notes", t.refuse, t.HOLD);
    });
    await holding.reload();
    await holding.step(openHere, name);
    await other.step(async (h) => {
      const { broker, t } = h.state;
      await h.until(() => h.state.events.length === 2, "the events");
      h.equal(
        h.state.events.map(({ next, retryAt }) => [next, retryAt]),
        [
          ["hold", null],
          ["hold", null],
        ],
      );
      h.state.handled = [];
      const restoreClock = h.patch(Date, "now", (now) => () => now() + 1_000 * t.HOUR);
      dispatchEvent(new Event("online"));
      await broker.poll();
      await broker.enqueue("notes", "c1", { key: "c" });
      await broker
        .activate("notes", ([{ body }]) => {
          h.state.handled.push(body);
        })
        .idle();
      h.equal(h.state.handled, ["c1"]);
      restoreClock();
    });
    await holding.step(async (h) => {
      const { broker, t } = h.state;
      const shows = t.follow(broker);
      await shows(["a1 failed", "a2 ready", "b1 failed", "b2 ready"]);
      h.equal([await t.handleAll(broker), h.bodies(await broker.failed().toArray())], [[], ["a1", "b1"]]);
      h.equal(await broker.retryNow("notes", { key: "a" }), 1);
      await shows(["b1 failed", "b2 ready"]);
      h.equal(await broker.cancel("notes", { messageId: (await broker.pending("notes").first()).messageId }), 1);
      await shows([]);
    });
    assert.deepEqual(await other.step((h) => h.state.handled), ["c1", "a1", "a2", "b2"]);
  },
);
