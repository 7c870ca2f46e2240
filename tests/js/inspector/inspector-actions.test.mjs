/** The inspector's actions on several rows, its edits, copies and downloads, and its read-only mode. */
import assert from "node:assert/strict";
import { inspect, inspectorTests, OFFERED, openShop, VIEWS } from "../support/inspector.mjs";
import { until } from "../support/on-page.mjs";

const { onPage } = inspectorTests();

function onShop(title, prepare, body) {
  onPage(title, async (page) => {
    await openShop(page);
    await page.evaluate(prepare);
    await body(await inspect(page), page);
  });
}

const bodies = (page, queue, state) =>
  page.evaluate(
    async (queue, state) =>
      (await globalThis.broker.pending(queue, state && { state }).toArray()).map(({ body }) => body),
    queue,
    state,
  );

onShop(
  "Discard all takes every match, also beyond the rows that were read, and nothing else",
  () =>
    globalThis.shop.fail(
      globalThis.broker,
      Array.from({ length: 600 }, (_, n) => `${"x".repeat(300)} ${n % 200 === 0 ? "keep" : "spam"}`),
    ),
  async (ui, page) => {
    await ui.view("Errors");
    await ui.set("[type=search]", "spam");
    await ui.says(".total", /^2\d\d\+ /);
    await ui.act("Discard all", /^Discarded 597 messages\.$/, async () => {
      await ui.says("dialog h2", /^Discard 597 /);
      await page.evaluate(() => globalThis.shop.fail(globalThis.broker, ["late spam"]));
    });
    const left = (await bodies(page, "emails")).map((body) => body.slice(-4));
    assert.deepEqual(left, ["keep", "keep", "keep", "spam"]);
  },
);

onShop(
  "Cancel all takes the matches in every state, and spares later arrivals",
  async () => {
    const { broker, shop } = globalThis;
    await shop.editNotes(broker);
    await broker.enqueueMany(
      "jobs",
      Array.from({ length: 600 }, (_, n) => (n % 300 === 1 ? `kept ${n}` : `note-${n}`)),
    );
  },
  async (ui, page) => {
    await ui.view("Pending");
    await ui.set("[type=search]", "note-");
    await ui.act("Cancel all", /^Cancelled 603 messages\.$/, async () => {
      await ui.says("dialog h2", /^Cancel 603 /);
      await page.evaluate(() => globalThis.broker.enqueue("jobs", "note-late"));
    });
    assert.deepEqual(await bodies(page, "jobs"), ["keyless", "kept 1", "kept 301", "note-late"]);
  },
);

onShop(
  "rows are selected by mouse and by keyboard, and a group of errors is retried",
  async () => {
    const { broker, shop } = globalThis;
    await shop.fail(broker, ["ada", "bob", "eve", "joe"]);
    await shop.fail(broker, ["kim", "lee", "max"], "Too large");
    await shop.editNotes(broker);
  },
  async (ui, page) => {
    await ui.view("Queues");
    await ui.select("emails");
    await ui.click("button", "Show failed");
    await ui.says(".total", /^7 failed/);
    await ui.click("[aria-label='Select row 4']");
    for (const key of ["Home", "ArrowDown", " "]) {
      await page.keyboard.press(key);
      await ui.says(".body", key === "Home" ? /ada/ : /bob/);
    }
    await ui.says(".checked", /^2 selected$/);
    await ui.act("Discard selected", /^Discarded 2 messages\.$/);
    await ui.says(".checked", /^0 selected$/);

    await ui.set("[aria-label=Queue]", "");
    await ui.set("[aria-label=Grouping]", "cause");
    const groups = [
      "emails|Too large|3",
      "emails|Mailbox unavailable|2",
      "jobs|409 Conflict|1",
      "jobs|403 Forbidden|1",
    ];
    await ui.hasRows(["Source", "Error", "Messages"], groups);
    await ui.select("Too large");
    await ui.act("Retry group", /^Retried 3 messages\.$/);
    await ui.hasRows(["Source", "Error", "Messages"], groups.slice(1));
    assert.deepEqual(await bodies(page, "emails", "ready"), ["kim", "lee", "max"]);
    assert.deepEqual(await bodies(page, "emails", "failed"), ["ada", "eve"]);
  },
);

onShop(
  "a row stays selected when the list is read again while it is far out of sight",
  () =>
    globalThis.broker.enqueueMany(
      "jobs",
      Array.from({ length: 600 }, (_, n) => `job ${n}`),
    ),
  async (ui, page) => {
    await ui.view("Pending");
    await ui.select("job 0");
    for (const [key, body] of [
      ["End", /599/],
      [" ", /599/],
      ["Home", /job 0/],
    ]) {
      await page.keyboard.press(key);
      await ui.says(".body", body);
    }
    await page.evaluate(() => globalThis.broker.receive("jobs", { top: 1 }));
    await ui.says(".details", /no longer in the list/);
    await ui.act("Cancel selected", /^Cancelled 1 message\.$/);
    assert.equal((await bodies(page, "jobs")).at(-1), "job 598");
  },
);

onShop(
  "a held message is edited whole, bad JSON changes nothing, and a body that JSON would damage is not offered",
  async () => {
    const { broker } = globalThis;
    await broker.enqueue("jobs", { text: "x".repeat(30_000), n: 1 }, { key: "long" });
    await broker.enqueue("jobs", { when: new Date() }, { key: "dated" });
    const recoverability = { immediateRetries: 0, delayedRetries: 0, finally: "hold" };
    globalThis.hold = () => broker.drain("jobs", () => Promise.reject(new Error("No")), { recoverability });
    await globalThis.hold();
  },
  async (ui, page) => {
    const edited = () => page.evaluate(() => globalThis.root.querySelector("textarea").value);
    await ui.view("Pending");
    await ui.select("dated");
    await ui.click(".details button", "Edit and retry");
    await ui.says("[role=status]", /body\.when is a Date/);
    assert.equal(await ui.text(`.details ${OFFERED}`), "Retry now|Cancel message");
    await ui.select("long");
    await ui.ask("Edit and retry");
    const text = await edited();
    await ui.set("textarea", "{ n: 2 }");
    await ui.click("dialog .primary");
    await ui.says("dialog [role=alert]", /not valid JSON/);
    assert.equal(await edited(), "{ n: 2 }");
    await ui.set("textarea", '["12345678901234567890", 1e3, 12345678901234567891]');
    await ui.click("dialog .primary");
    await ui.says("dialog [role=alert]", /12345678901234567891 would be rounded/);
    await ui.set("textarea", text.replace('"n": 1', '"n": 2'));
    await ui.click("dialog .primary");
    await ui.says("[role=status]", /new body/);
    assert.deepEqual(await bodies(page, "jobs", "ready"), [{ text: "x".repeat(30_000), n: 2 }]);
    await page.evaluate(() => globalThis.hold());
    await ui.says(".details [aria-label=Headers]", /HttpRetryKey/);
    await ui.ask("Edit and retry");
    assert.equal(JSON.parse(await edited()).n, 2);
  },
);

async function download(ui, page, fill) {
  await page.evaluate(() => {
    globalThis.saved = undefined;
    HTMLAnchorElement.prototype.click = () => {};
    URL.createObjectURL = (blob) => {
      globalThis.saved = blob;
      return "blob:none";
    };
  });
  await ui.act("Download", /^Downloaded/, fill);
  return page.evaluate(() => globalThis.saved.text());
}

onShop(
  "a download has the listed rows or a conversation, without credentials, and on request without bodies",
  async () => {
    const { broker, shop } = globalThis;
    const headers = {
      Authorization: "s3cret",
      Cookie: "s3cret",
      "X-Functions-Key": "s3cret",
      Odd: "Bearer s3cret",
      Trace: "t-1",
    };
    await broker.enqueue("jobs", { wanted: "private", request: { headers: Object.entries(headers) } }, { headers });
    await broker.enqueue("jobs", { wanted: new Blob(["x"]), headers, more: new Map([["headers", headers]]) });
    await broker.enqueue("jobs", "other");
    await broker.setGroupState(await shop.order(broker, "private"), { guest: "private" });
  },
  async (ui, page) => {
    await ui.view("Pending");
    await ui.set("[type=search]", "wanted");
    const text = await download(ui, page);
    assert.doesNotMatch(text, /s3cret/);
    const { rows } = JSON.parse(text);
    assert.deepEqual([rows.length, rows[0].body.wanted, rows[0].headers.Trace], [2, "private", "t-1"]);
    assert.match(rows[1].body.notJson, /Blob.*t-1.*t-1/);

    await ui.view("Conversations");
    await ui.click("[role=row] .link", "Kitchen");
    await ui.says(".states", /private/);
    const whole = JSON.parse(await download(ui, page));
    assert.deepEqual(
      [whole.state, whole.groups[0].groupState, whole.rows.map(({ type, status, body }) => [type, status, body])],
      ["No reader", { guest: "private" }, [["Order", "Ready", { dish: "private" }]]],
    );
    const bare = await download(ui, page, () => ui.click("[name=withoutBodies]"));
    assert.doesNotMatch(bare, /private/);
    assert.equal(JSON.parse(bare).rows[0].type, "Order");
  },
);

onShop(
  "an id and a whole body are copied",
  async () => {
    globalThis.id = await globalThis.broker.enqueue("jobs", { text: "x".repeat(30_000) });
    navigator.clipboard.writeText = async (text) => {
      globalThis.copied = text;
    };
  },
  async (ui, page) => {
    await ui.view("Messages");
    await ui.select("xxx");
    await ui.click("button", "Copy id");
    await until(page, () => globalThis.copied === globalThis.id);
    await ui.click("button", "Copy body");
    await until(page, () => JSON.parse(globalThis.copied).text.length === 30_000);
    await page.evaluate(() => {
      navigator.clipboard.writeText = () => Promise.reject(new DOMException("Denied", "NotAllowedError"));
    });
    await ui.click("button", "Copy id");
    await ui.says("[role=status]", /Denied/);
  },
);

onShop(
  "readonly leaves no action but Download, and closes an open question",
  async () => {
    const { broker, shop } = globalThis;
    await shop.fill(broker);
    await shop.editNotes(broker);
  },
  async (ui, page) => {
    await ui.view("Errors");
    await ui.ask("Discard all");
    await page.evaluate(() => globalThis.root.host.setAttribute("readonly", ""));
    await ui.says("dialog", /^$/);
    for (const view of VIEWS) {
      await ui.view(view);
      if (view !== "Overview") await ui.select();
      await ui.says(view === "Overview" ? ".storage" : ".details", /./);
      assert.equal(await ui.text("[aria-haspopup]"), view === "Overview" ? "" : "Download", view);
    }
    await ui.view("Conversations");
    await ui.click("[role=row] .link", "Kitchen");
    await ui.select("Order");
    assert.equal(await ui.text("[aria-haspopup]"), "Download");
    await page.evaluate(() => {
      globalThis.root.host.readOnly = false;
    });
    await ui.says("[aria-haspopup]", /End side/);
    assert.equal(await ui.text("dialog"), "");
  },
);

onShop(
  "the messages of dialogs get only the actions that work on them",
  async () => {
    const { broker, shop } = globalThis;
    const fail = (to) =>
      broker.drain("kitchen", () => Promise.reject(new Error("No")), {
        recoverability: { immediateRetries: 0, delayedRetries: 0, finally: to },
      });
    const stranded = await shop.order(broker, "stranded");
    await fail("error-queue");
    await stranded.end();
    await broker.drain("kitchen", { Order() {} });
    const dialog = await shop.order(broker, "read");
    await broker.receive("kitchen");
    await dialog.end({ error: { code: 1, description: "unhandled" } });
    await shop.order(broker, "held");
    await fail("hold");
    await shop.order(broker, "unread");
  },
  async (ui, page) => {
    await ui.view("Errors");
    await ui.set("[type=search]", "stranded");
    await ui.click(OFFERED, "Retry all");
    await ui.says("[role=status]", /nothing to retry/);
    await ui.view("Pending");
    for (const [body, buttons] of [
      ["stranded", /^$/],
      ["unread", /^$/],
      ["held", /^Retry now\|Edit and retry$/],
      ["unhandled", /^Retry now\|Cancel message$/],
    ]) {
      await ui.select(body);
      await ui.says(".body", new RegExp(body));
      await ui.says(`.details ${OFFERED}`, buttons);
    }
    await ui.says(".toolbar [aria-disabled=true]", /^Cancel all$/);
    await page.evaluate(() => globalThis.broker.enqueue("kitchen", "enqueued"));
    await ui.says(".toolbar [aria-disabled=true]", /^$/);
    await ui.act("Cancel all", /^Nothing was cancelled/, async () => {
      await ui.says("dialog h2", /^Cancel 1 /);
      await page.evaluate(() => globalThis.broker.cancel("kitchen", {}));
    });
    await ui.act("Cancel message", /^Cancelled/);
    assert.deepEqual(await bodies(page, "kitchen"), [{ dish: "stranded" }, { dish: "held" }, { dish: "unread" }]);
  },
);

onShop(
  "the second click of a double click counts on the same control, and does nothing on another",
  () => globalThis.shop.fail(globalThis.broker, ["ada", "bob"]),
  async (ui, page) => {
    const clickAgain = (selector) =>
      page.evaluate((selector) => {
        const click = new MouseEvent("click", { detail: 2, bubbles: true, cancelable: true });
        globalThis.root.querySelector(selector).dispatchEvent(click);
      }, selector);
    await ui.view("Errors");
    await ui.ask("Discard all");
    await clickAgain("dialog .primary");
    await ui.click("dialog button", "Back");
    await clickAgain("[aria-label='Select row 1']");
    assert.equal(await ui.text(".checked"), "");
    await ui.click("[aria-label='Select row 1']");
    await ui.says(".checked", /1/);
    await clickAgain("[aria-label='Select row 1']");
    await ui.says(".checked", /^$/);
    assert.deepEqual(await bodies(page, "emails"), ["ada", "bob"]);
  },
);

onShop(
  "an action without an answer says so, and runs once however often it is pressed",
  () => {
    globalThis.answers = [];
    navigator.storage.persisted = async () => false;
    navigator.storage.persist = () => new Promise((resolve) => globalThis.answers.push(resolve));
  },
  async (ui, page) => {
    await ui.ask("Request persistence");
    for (const key of ["Tab", "Enter", "Enter"]) await page.keyboard.press(key);
    await ui.says("dialog .note", /./);
    await page.keyboard.press("Escape");
    await ui.says("dialog", /^$/);
    assert.match(await ui.text("[role=status]"), /Request persistence/);
    await page.keyboard.press("Enter");
    assert.equal(await ui.text("dialog"), "");
    assert.equal(await page.evaluate(() => globalThis.answers.length), 1);
    await page.evaluate(() => globalThis.answers[0](false));
    await ui.says(OFFERED, /Request persistence/);

    // A key that is held down repeats.
    await page.keyboard.down("Enter");
    await ui.says("dialog h2", /./);
    await page.keyboard.down("Enter");
    await page.keyboard.up("Enter");
    assert.notEqual(await ui.text("dialog"), "");
  },
);

onPage("a failure that only the inspector listens to is still logged", async (page) => {
  await page.evaluate(async () => {
    const { openBroker } = await import("/broker.js");
    globalThis.broker = await openBroker(crypto.randomUUID(), { definitions: { queues: { jobs: {} } } });
  });
  const ui = await inspect(page);
  await ui.view("Errors");
  const logged = await page.evaluate(async () => {
    const errors = [];
    console.error = (_, error) => errors.push(error.message);
    await globalThis.broker.enqueue("jobs", "soup");
    const recoverability = { immediateRetries: 0, delayedRetries: 0 };
    await globalThis.broker.drain("jobs", () => Promise.reject(new Error("No soup")), { recoverability });
    return errors;
  });
  assert.deepEqual(logged, ["No soup"]);
});
