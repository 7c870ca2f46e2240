/** The inspector's views of pending messages and outcomes, on a broker that an application runs in another tab. */
import assert from "node:assert/strict";
import { resize } from "../support/browsers.mjs";
import { inspect, inspectorTests, OFFERED, openShop } from "../support/inspector.mjs";
import { until } from "../support/on-page.mjs";

const { onPage } = inspectorTests();
const KEY = "[aria-label='Exact key']";

/** Tests on what `shop[fill]` leaves, with `count` messages in the fullest queue. */
const onFilled = (fill, count) => (title, body) => {
  onPage(title, async (app, open) => {
    const name = await openShop(app);
    await app.evaluate((fill) => globalThis.shop[fill](globalThis.broker), fill);
    const page = await open();
    const ui = await inspect(page, name);
    await ui.view("Pending");
    await ui.says(".total", new RegExp(`^${count} pending messages$`));
    await body(ui, app, page);
  });
};
const onNotes = onFilled("editNotes", 6);
const onRelated = onFilled("relate", 3);

const states = (app) =>
  app.evaluate(async () =>
    (await globalThis.broker.pending("jobs").toArray()).map(({ key, state }) => `${key} ${state}`).sort(),
  );

onNotes("messages in every state are listed, found by key and kept up to date", async (ui, app) => {
  const held = await app.evaluate(
    async () => (await globalThis.broker.pending("jobs", { key: "note-2" }).first()).messageId,
  );
  await ui.hasRows(
    ["Key", "State", "Attempts", "Reason", "Body"],
    [
      'note-1|Failed|1|409 Conflict|"refused"',
      'note-2|On hold|1|403 Forbidden|"held"',
      'note-3|Retrying|1|503 Service Unavailable|"unlucky"',
      `note-2|Blocked|0|Waits for …${held.slice(-8)}|"behind"`,
      '–|Ready|0|–|"keyless"',
      'note-10|Delayed|0|–|"later"',
    ],
  );
  await ui.says("[role=rowgroup] > * > :nth-child(6)", /^–\|–\|in [^|]+\|–\|–\|in [^|]+$/);
  for (const [key, bodies] of [
    ["note-2", ['"held"', '"behind"']],
    ["note-10", ['"later"']],
    ["note", []],
    ["note-1", ['"refused"']],
  ]) {
    await ui.set(KEY, key);
    await ui.hasRows(["Body"], bodies);
  }
  await app.evaluate(() => globalThis.broker.enqueue("jobs", "soon", { key: "note-1", delay: 3_600_000 }));
  await ui.hasRows(["State"], ["Failed", "Delayed"]);
  await app.evaluate(() => globalThis.broker.discardFailed({ key: "note-1" }));
  await ui.hasRows(["State"], ["Delayed"]);
  await ui.set(KEY, "<img src=x>");
  await ui.says(".empty", /“<img src=x>”.*“jobs”/);
});

onNotes("a search finds the rows that show its words, and Cancel all takes only those", async (ui, app) => {
  for (const [view, search, found] of [
    ["Messages", "Blocked", ['"behind"']],
    ["Messages", "on hold", ['"held"']],
    ["Errors", "on hold", ['"held"']],
    ["Pending", "Ready", ['"keyless"']],
    ["Pending", "Failed", ['"refused"']],
    ["Pending", "Blocked", ['"behind"']],
  ]) {
    await ui.view(view);
    await ui.set("[placeholder=Search]", search);
    await ui.hasRows(["Body"], found);
  }
  await ui.act("Cancel all", /1/);
  assert.deepEqual(await states(app), [
    "note-1 failed",
    "note-10 delayed",
    "note-2 failed",
    "note-3 retrying",
    "null ready",
  ]);
});

onNotes("no action takes the place of another when a row, a selection or a queue changes", async (ui, app) => {
  await ui.click("[aria-label='Select row 3']");
  await ui.select("held");
  await ui.says(`.details ${OFFERED}`, /^Retry now\|Edit and retry\|Cancel message$/);
  const places = await ui.places();
  await app.evaluate(() => globalThis.broker.cancel("jobs", { key: "note-3" }));
  await app.evaluate(() => globalThis.broker.retryNow("jobs", { key: "note-2" }));
  await ui.says(OFFERED, /^Download\|Cancel message$/);
  assert.deepEqual(await ui.places(), places);
  await ui.click("button", "Clear selection");
  await ui.says(OFFERED, /Cancel all/);

  await app.evaluate(() => globalThis.broker.define({ queues: { spare: {} } }));
  await ui.view("Errors");
  await ui.says("[aria-label=Queue]", /spare/);
  await ui.set("[aria-label=Queue]", "spare");
  await app.evaluate(async () => {
    await globalThis.broker.dropQueue("spare");
    await globalThis.shop.fail(globalThis.broker, ["of another queue"]);
  });
  await ui.says("#tab-Errors", /2$/);
  await ui.says(".total", /^0 /);
  assert.equal(await ui.text(OFFERED), "Download");
});

onNotes("a selection moves no row and no button, at any width", async (ui, _, page) => {
  const layout = () =>
    page.evaluate(() =>
      [...globalThis.root.querySelectorAll("[role=grid], .toolbar [aria-haspopup]")].map((element) => {
        const { x, y, width } = element.getBoundingClientRect();
        return [x, y + scrollY, width];
      }),
    );
  for (const width of [1280, 800, 375]) {
    await resize(page, width, 900);
    const before = await layout();
    await ui.click("[aria-label='Select row 1']");
    await ui.says(".checked", /1/);
    assert.deepEqual(await layout(), before, `${width} pixels`);
    await ui.click("button", "Clear selection");
    await ui.says(".checked", /^$/);
  }
});

onNotes("a search without a match names the queue that it has covered", async (ui) => {
  for (const view of ["Pending", "Messages", "Errors"]) {
    await ui.view(view);
    await ui.set("[aria-label=Queue]", "jobs");
    await ui.set("[placeholder=Search]", "no such words");
    await ui.says(".total", /^0 /);
    assert.match(await ui.text(".empty"), /“jobs”/, view);
  }
});

onNotes("a message on hold counts as failed and not as ready, until it is retried", async (ui, app) => {
  await ui.says("#tab-Pending", /^Pending 6 1 on hold$/);
  await ui.view("Messages");
  await ui.hasRows(["Status"], ["On hold", "Retrying", "Blocked", "Ready"]);
  await ui.view("Errors");
  await ui.hasRows(["Key", "State"], ["note-1|Error queue", "note-2|On hold"]);
  await ui.click("button", "1 message on hold in “jobs”");
  await ui.hasRows(["Body"], ['"refused"', '"held"']);
  await ui.view("Overview");
  await ui.says(".figures", /^Queued3.*Failed or on hold2$/);
  await app.evaluate(() => globalThis.broker.retryNow("jobs", { key: "note-2" }));
  await ui.says(".figures", /^Queued4.*Failed or on hold1$/);
  await app.evaluate(() =>
    globalThis.broker.drain(
      "jobs",
      () => {
        throw new Error("no");
      },
      { recoverability: { immediateRetries: 0, delayedRetries: 0, finally: "hold" } },
    ),
  );
  await ui.says(".figures", /^Queued2.*Failed or on hold3$/);
});

onNotes(
  "a message waits with a reason while its queue is paused, and is running until its handler's broker closes",
  async (ui, app) => {
    await app.evaluate(async () => {
      await globalThis.broker.alterQueue("emails", { activation: "off" });
      await globalThis.broker.enqueueMany("emails", [1, 2], { key: "ada" });
    });
    await ui.set("[aria-label=Queue]", "emails");
    await ui.hasRows(["State"], ["Waiting", "Blocked"]);
    await ui.says("[role=rowgroup]", /activation/i);
    await app.evaluate(() => globalThis.broker.alterQueue("emails", { activation: "on" }));
    await ui.hasRows(["State"], ["Ready", "Blocked"]);
    await app.evaluate(() => {
      globalThis.broker.activate("emails", () => new Promise(() => {}));
    });
    await ui.hasRows(["State"], ["Running", "Blocked"]);
    await app.evaluate(() => globalThis.broker.close());
    await ui.hasRows(["State"], ["Ready", "Blocked"]);
  },
);

onNotes("the failed messages show keys, and a queue leads to its pending messages", async (ui) => {
  await ui.view("Errors");
  await ui.hasRows(["Source", "Key"], ["jobs|note-1", "jobs|note-2"]);
  await ui.view("Queues");
  await ui.select("emails");
  await ui.click("button", "Show pending");
  await ui.says(".empty", /“emails”/);
});

onNotes("Retry now is offered for retrying and failed messages only", async (ui, app) => {
  for (const body of ["behind", "later"]) {
    await ui.select(body);
    await ui.says(".body", new RegExp(body));
    assert.equal(await ui.text(`.details ${OFFERED}`), "Cancel message");
  }
  for (const body of ["refused", "held"]) {
    await ui.select(body);
    await ui.says(".body", new RegExp(body));
    await ui.act("Retry now", /^The message is ready again\.$/);
    await ui.says(`.details ${OFFERED}`, /^Cancel message$/);
    assert.equal(await ui.focused(), "Retry now");
  }
  assert.deepEqual(await states(app), [
    "note-1 ready",
    "note-10 delayed",
    "note-2 ready",
    "note-2 ready",
    "note-3 retrying",
    "null ready",
  ]);
  await ui.select("unlucky");
  await ui.act("Retry now", /^The message was already ready\.$/, async () => {
    await app.evaluate(() => globalThis.broker.retryNow("jobs"));
    await ui.says(`.details ${OFFERED}`, /^Cancel message$/);
  });
  assert.equal(await ui.focused(), "Retry now");
});

onNotes("Cancel removes the selected message and no other of its key", async (ui, app) => {
  const left = ["refused", "held", "unlucky", "behind", "keyless", "later"];
  for (const body of ["behind", "refused", "later", "keyless", "unlucky", "held"]) {
    await ui.select(body);
    await ui.says(".body", new RegExp(body));
    await ui.act("Cancel message", /^Cancelled the message\.$/);
    left.splice(left.indexOf(body), 1);
    await ui.hasRows(
      ["Body"],
      left.map((each) => `"${each}"`),
    );
  }
  assert.deepEqual(await states(app), []);
});

onNotes("Cancel says why it removed nothing", async (ui, app) => {
  await app.evaluate(async () => {
    await globalThis.broker.enqueue("emails", "slow", { key: "ada" });
    await new Promise((started) => {
      globalThis.mailer = globalThis.broker.activate(
        "emails",
        () =>
          new Promise((resolve) => {
            globalThis.release = resolve;
            started();
          }),
      );
    });
  });
  await ui.set("[aria-label=Queue]", "emails");
  await ui.select("slow");
  await ui.act("Cancel message", /already done/, () =>
    app.evaluate(() => Promise.all([globalThis.mailer.stop(), globalThis.release()])),
  );
});

/** Starts a handler for each key in "emails", which runs until it is cancelled. Sets the global `running` to their transactions, by key. */
async function run(ui, app, keys) {
  await app.evaluate(async (keys) => {
    globalThis.running = {};
    for (const key of keys) await globalThis.broker.enqueue("emails", key, { key });
    globalThis.broker.activate(
      "emails",
      ([{ body }], tx) =>
        new Promise((resolve) => {
          globalThis.running[body] = tx;
          tx.signal.addEventListener("abort", () => resolve());
        }),
      { maxReaders: keys.length },
    );
  }, keys);
  await until(app, (count) => Object.keys(globalThis.running).length === count, keys.length);
  await ui.set("[aria-label=Queue]", "emails");
  await ui.hasRows(
    ["State"],
    keys.map(() => "Running"),
  );
}

const report = (app, key, progress) =>
  app.evaluate((key, progress) => globalThis.running[key].progress(progress), key, progress);

onNotes(
  "a running message shows its progress, with or without a total, and needs no read for it",
  async (ui, app, page) => {
    await run(ui, app, ["ada", "bob"]);
    await report(app, "ada", { loaded: 1, total: 4 });
    await ui.hasRows(["State"], ["Running 25%", "Running"]);
    await ui.view("Queues");
    await ui.select("emails");
    await ui.click("button", "Show pending");
    await ui.hasRows(["State"], ["Running 25%", "Running"]);

    // A page that counts as hidden reads no list, so only the event can move the bar.
    await page.evaluate(() => {
      Object.defineProperty(document, "hidden", { value: true });
    });
    for (const [progress, text, position, spoken] of [
      [{ loaded: 1500, total: 2000 }, "75%", 0.75, "75%, 1,500 of 2,000"],
      [{ loaded: 1_200_000, total: null }, "1.2M", -1, "1,200,000 so far"],
      [{ loaded: 9, total: 8 }, "100%", 1, "100%, 9 of 8"],
      [{ loaded: 3, total: 0 }, "3", -1, "3 so far"],
      [{ loaded: 0, total: 8 }, "0%", 0, "0%, 0 of 8"],
    ]) {
      await report(app, "ada", progress);
      await ui.hasRows(["State"], [`Running ${text}`, "Running"]);
      const bars = await page.evaluate(() =>
        [...globalThis.root.querySelectorAll("progress")].map((bar) => [
          bar.ariaLabel,
          bar.position,
          bar.ariaValueText,
        ]),
      );
      assert.deepEqual(bars, [["Progress of “ada”", position, spoken]]);
    }
  },
);

onNotes("Cancel message and Cancel all stop running handlers, and say so first", async (ui, app) => {
  const warns = () => ui.says("dialog", /A running handler is stopped.*A server may still apply its request/);
  await run(ui, app, ["ada", "bob", "eve"]);
  await ui.select("ada");
  await ui.act("Cancel message", /^Cancelled the message\.$/, warns);
  await until(app, () => globalThis.running.ada.signal.aborted);
  await ui.hasRows(["Key", "State"], ["bob|Running", "eve|Running"]);
  await ui.act("Cancel all", /^Cancelled 2 messages\.$/, warns);
  await until(app, () => Object.values(globalThis.running).every(({ signal }) => signal.aborted));
  await ui.says(".empty", /no pending messages/);
});

onNotes("Retry all and Cancel all apply to the chosen key, or to the queue", async (ui, app) => {
  await app.evaluate(() => globalThis.shop.fail(globalThis.broker, ["of another queue"]));
  await ui.set(KEY, "note-3");
  await ui.act("Retry all", /^Retried 1 message\.$/, () => ui.says("dialog h2", /^Retry 1 /));
  await ui.act("Cancel all", /^Cancelled 1 message\.$/, () => ui.says("dialog h2", /^Cancel 1 /));
  await ui.set(KEY, "");
  await ui.act("Retry all", /^Retried 2 messages\.$/);
  assert.deepEqual(await states(app), [
    "note-1 ready",
    "note-10 delayed",
    "note-2 ready",
    "note-2 ready",
    "null ready",
  ]);
  await ui.act("Cancel all", /^Cancelled 5 messages\.$/);
  await ui.says(".empty", /no pending messages/);
  assert.equal(await app.evaluate(async () => (await globalThis.broker.stats()).failed), 1);
});

onPage("a row's body and actions are found by its key and id", async (page) => {
  await openShop(page);
  const messageId = await page.evaluate(() => globalThis.broker.enqueue("jobs", `${"x".repeat(2000)}end`, { key: 7 }));
  const ui = await inspect(page);
  await ui.view("Pending");
  await ui.hasRows(["Key"], ["7"]);
  await page.evaluate(() => {
    globalThis.calls = [];
    const spied = (name) => (queue, filter) => {
      if (filter.messageId) globalThis.calls.push([name, filter]);
      return globalThis.broker[name](queue, filter);
    };
    const spies = { pending: spied("pending"), cancel: spied("cancel") };
    globalThis.root.host.broker = new Proxy(globalThis.broker, {
      get: (real, name) => spies[name] ?? real[name]?.bind?.(real) ?? real[name],
    });
  });
  await ui.view("Pending");
  await ui.select("xxx");
  await ui.says(".body", /end"$/);
  await ui.act("Cancel message", /^Cancelled/);
  assert.deepEqual(await page.evaluate(() => globalThis.calls), [
    ["pending", { key: "7", messageId }],
    ["cancel", { key: "7", messageId }],
  ]);
});

onRelated("a blocked message leads to what it waits for, in its own queue and in another", async (ui) => {
  await ui.says(
    "[role=rowgroup] > * > :nth-child(5)",
    /^Waits for “<b>visit-2”\|Waits for “photo-1”\|DependencyCancelled/,
  );
  await ui.select("caption");
  for (const [blocker, body] of [
    ["photo-1|Blocked", /roof/],
    ["<b>visit-2|Failed", /refused/],
  ]) {
    await ui.click("button", "Show what it waits for");
    await ui.hasRows(["Key", "State"], [blocker]);
    await ui.says(".details .body", body);
  }
  await ui.act("Cancel message", /^Cancelled the message\.$/, () => ui.says("dialog", /Dependent messages go on hold/));
  await ui.says("#tab-Pending", /2 on hold/);
});

onRelated("a queue's failed messages include each one that is on hold", async (ui) => {
  await ui.view("Queues");
  await ui.set("[placeholder=Search]", "photos");
  await ui.hasRows(["Queued", "Failed"], ["2|1"]);
});

onRelated("a dependent is ready once its parent is done, or once it is retried after a cancel", async (ui, app) => {
  await ui.select("orphan");
  await ui.says(".details [aria-label='Last error']", /^DependencyCancelled/);
  await ui.act("Retry now", /^The message is ready again\.$/, () =>
    ui.says("dialog", /although a message that it waited for was cancelled/),
  );
  await ui.view("Messages");
  await ui.hasRows(["Status"], ["Blocked", "Blocked", "Ready"]);
  await app.evaluate(() =>
    globalThis.broker.retryNow("visits").then(() => globalThis.broker.drain("visits", () => {})),
  );
  await ui.hasRows(["Status"], ["Ready", "Blocked", "Ready"]);
});

onRelated("outcomes of every kind are listed as text, found by key and kept up to date", async (ui, app) => {
  await ui.view("Outcomes");
  await ui.hasRows(
    ["Queue", "Key", "State"],
    ["visits|visit-1|Replaced", "visits|visit-1|Done", "visits|<b>visit-2|Failed", "visits|visit-3|Cancelled"],
  );
  await ui.says("[role=rowgroup] > * > :nth-child(4)", /^By [^|]+\|{ ?id: 41[^|]+\|<b>422<\/b>\|Not applied$/);
  await ui.select("Done");
  await ui.says(".details [aria-label=Result]", /long end"/);
  await ui.set(KEY, "<b>visit-2");
  await ui.hasRows(["State"], ["Failed"]);
  await ui.select("Failed");
  await ui.says(".details [aria-label=Error]", /^<b>422<\/b>$/);
  await app.evaluate(() => globalThis.broker.retryNow("visits"));
  await ui.says(".empty", /no outcomes with this key/);
  await app.evaluate(() => globalThis.broker.drain("visits", () => 42));
  await ui.says(".details [aria-label=Result]", /^42$/);
  await ui.view("Queues");
  await ui.select("photos");
  await ui.click("button", "Show outcomes");
  await ui.says(".empty", /^There are no outcomes\. Only a queue with keepOutcomes/);
});

onPage(
  "a series shows its rule, is moved once, and ends although an occurrence has arrived meanwhile",
  async (page) => {
    await openShop(page);
    await page.evaluate(async () => {
      const rules = { pull: { every: 900_000 }, night: { at: "08:00", weekdays: [1, 2, 3, 4, 5] } };
      for (const [key, repeat] of Object.entries(rules))
        await globalThis.broker.enqueue("jobs", key, { key, repeat, delay: key === "pull" ? 600_000 : 700_000 });
    });
    const ui = await inspect(page);
    await ui.view("Delayed");
    await ui.hasRows(["Repeats"], ["Every 15 min", "08:00 on Mon–Fri"]);
    await ui.select("night");
    await ui.act("Reschedule once", /2101/, () => ui.set("[name=time]", "2101-02-03T04:05:06"));
    await ui.view("Pending");
    await ui.set("[aria-label=Queue]", "jobs");
    await ui.says("[role=rowgroup]", /15 min.*08:00.*2101-02-03 04:05:06/);
    await ui.select("pull");
    await ui.act("End series", /series/, () =>
      page.evaluate(async () => {
        const { broker } = globalThis;
        await broker.delayed.reschedule((await broker.delayed.select().first()).messageId, Date.now());
        await broker.receive("jobs", { timeout: 10_000 });
      }),
    );
    await ui.hasRows(["Key", "State"], ["night|Series"]);
  },
);
