/** The inspector with very many rows, with rows that change under the user, and with hostile ones. */
import assert from "node:assert/strict";
import { inspect, inspectorTests, openShop, VIEWS } from "../support/inspector.mjs";
import { shows, until } from "../support/on-page.mjs";

const { onPage } = inspectorTests();

/** The text of the row that is on screen just below the header. */
const topRow = (page) => page.evaluate(() => {
  const { x, bottom } = root.querySelector(".head").getBoundingClientRect();
  return /n: \d+/.exec(root.elementFromPoint(x + 20, bottom + 10).closest("[role=row]")?.textContent)?.[0];
});
const scrollToRow = (page, index) => page.evaluate((index) => {
  root.querySelector("[role=grid]").scrollTop = index * root.querySelector(".head").offsetHeight;
}, index);

for (const [view, status] of [["Messages", "on"], ["Transmission", "off"]]) {
  onPage(`${view}: 20,000 rows scroll without a stall`, async (page) => {
    await openShop(page);
    await page.evaluate(async (status) => {
      await broker.alterQueue("jobs", { status });
      await broker.enqueueMany("jobs", Array.from({ length: 20_000 }, (_, n) => ({ n })));
    }, status);
    const ui = await inspect(page);
    await page.evaluate(() => {
      const { transaction } = IDBDatabase.prototype;
      globalThis.reads = 0;
      IDBDatabase.prototype.transaction = function (...args) {
        reads += 1;
        return transaction.apply(this, args);
      };
    });
    await ui.view(view);
    await ui.says(".total", /^20,000 /);
    await scrollToRow(page, 10_000);
    await ui.says("[role=grid]", /n: 10000/);
    assert.equal(await topRow(page), "n: 10000");
    await ui.select("n: 10001");
    await page.keyboard.press("End");
    await ui.says("[aria-rowindex='20001'][aria-selected=true]", /n: 19999/);
    assert.ok(await page.evaluate(() => root.querySelectorAll("[role=row]").length) < 80);
    // The page gets a turn between two reads, so small reads keep it responsive.
    const reads = await page.evaluate(() => reads);
    assert.ok(reads >= 20, `the rows came in ${reads} storage transactions`);
  });
}

onPage("Pending: of 20,000 messages, the list reads only those near the rows in sight", async (page) => {
  await openShop(page);
  await page.evaluate(async () => {
    await broker.enqueueMany("jobs", Array.from({ length: 20_000 }, (_, n) => ({ n })));
    await broker.enqueue("jobs", "last", { key: "note" });
  });
  const ui = await inspect(page);
  await ui.view("Pending");
  await ui.says(".total", /^2\d\d\+ /);
  await ui.set("[aria-label='Exact key']", "note");
  await ui.select("last");
  await ui.act("Cancel message", /^Cancelled/);
  await ui.set("[aria-label='Exact key']", "");
  await ui.select("n: 1 ");
  await page.keyboard.press("End");
  await ui.says("[aria-rowindex='20001'][aria-selected=true]", /n: 19999/);
  assert.ok(await page.evaluate(() => root.querySelectorAll("[role=row]").length) < 80);
  await ui.act("Cancel all", /^Cancelled 20,000 messages\.$/);
  await ui.says(".empty", /no pending messages/);
});

onPage("live updates keep the scroll position, the selection and the focus", async (page) => {
  await openShop(page);
  const add = (from) => page.evaluate((from) => broker.enqueueMany("jobs", Array.from({ length: 1000 }, (_, n) => ({ n: from + n }))).then(() => {}), from);
  const take = (top) => page.evaluate((top) => broker.receive("jobs", { top }).then(() => {}), top);
  await add(0);
  const ui = await inspect(page);
  await ui.view("Messages");
  await ui.says(".total", /^1,000 /);
  await scrollToRow(page, 500);
  await ui.select("n: 505");
  await take(300);
  await ui.says(".total", /^700 /);
  assert.equal(await topRow(page), "n: 500");
  await page.keyboard.press("ArrowDown");
  await ui.says(".body", /n: 506/);
  await take(300);
  await ui.says(".details", /no longer in the list.*n: 506/s);
  assert.equal(await ui.focused(), "messages");

  await ui.set("[aria-label=Order]", "newest");
  await shows(() => topRow(page), "n: 999");
  await scrollToRow(page, 100);
  await shows(() => topRow(page), "n: 899");
  await ui.click("[type=search]");
  await add(1000);
  await ui.says(".total", /^1,400 /);
  assert.equal(await topRow(page), "n: 899");
  assert.equal(await ui.focused(), "Search messages");
});

onPage("the element takes the width of a flex parent, and never more", async (page) => {
  await openShop(page);
  await inspect(page);
  const widths = await page.evaluate(() => [800, 300].map((width) => {
    Object.assign(root.host.parentElement.style, { display: "flex", width: `${width}px` });
    return root.host.offsetWidth;
  }));
  assert.deepEqual(widths, [800, 300]);
});

onPage("an element that is moved starts afresh, without a stranded dialog", async (page) => {
  await openShop(page);
  const ui = await inspect(page);
  await ui.view("Archive");
  await ui.ask("Purge by time");
  await page.evaluate(() => document.querySelector("main").append(root.host));
  assert.equal(await ui.text("dialog"), "");
  await ui.says(".figures", /Queued0/);
});

onPage("Discard all spares a message that takes the place of another while the dialog is open", async (page) => {
  await openShop(page);
  await page.evaluate(() => shop.fail(broker, ["first", "second"]));
  const ui = await inspect(page);
  await ui.view("Errors");
  await ui.act("Discard all", /Discarded/, () => page.evaluate(async () => {
    await broker.discardFailed({ limit: 1 });
    await shop.fail(broker, ["unseen"]);
  }));
  assert.deepEqual(await page.evaluate(async () => (await broker.failed().toArray()).map(({ body }) => body)), ["unseen"]);
});

onPage("a body that can't be decoded is reported in its list, and the other views work", async (page) => {
  await openShop(page);
  await page.evaluate(async () => {
    const encode = async (body) => new TextEncoder().encode(body === "damaged" ? "{" : JSON.stringify(body));
    const decode = async (bytes) => JSON.parse(new TextDecoder().decode(bytes));
    globalThis.broker = await shop.open(crypto.randomUUID(), { codec: { id: "json", encode, decode } });
    await broker.enqueue("jobs", "damaged");
  });
  const ui = await inspect(page);
  await ui.says(".figures", /Queued1/);
  await ui.view("Messages");
  await ui.says("#view [role=alert]", /^StorageCorrupt: /);
});

onPage("any body is shown as bounded text, and no view treats text as HTML", async (page) => {
  await openShop(page);
  await page.evaluate(async () => {
    const html = "<img src=x onerror=alert(1)>";
    const cycle = { name: "cycle" };
    cycle.self = cycle;
    // Small in storage, but 2^60 leaves when written out.
    let bomb = [];
    for (let level = 0; level < 60; level += 1) bomb = [bomb, bomb];
    await broker.enqueueMany("jobs", [
      html, cycle, { bomb }, { huge: "x".repeat(5_000_000) }, { blob: new Blob([html], { type: "text/html" }) }, { big: 2n ** 70n, vast: 1n << 500_000n },
      { binary: new Uint8Array(1_000_000).fill(171) }, new Map([[new Set([1]), new Date(NaN)]]), { type: "img", props: {}, toString: 1, bidi: "\u202e" },
      { form: new TextEncoder().encode("name\r\nZoë").buffer, long: new TextEncoder().encode("€".repeat(50_000)) }, new DOMPoint(7, 8),
    ]);
    await broker.define({ queues: { [html]: { keepOutcomes: Infinity } } });
    await broker.enqueue(html, html, { key: html });
    await broker.drain(html, () => html);
    await broker.enqueue(html, html, { key: html, headers: { [html]: html } });
    await broker.enqueue(html, html, { delay: 3_600_000 });
    await shop.fail(broker, [html], html);
    await shop.order(broker, html, `far ${html}`);
    await (await shop.order(broker, html)).end({ archive: true });
  });
  const ui = await inspect(page);
  await ui.view("Messages");
  for (const [row, body] of [
    ["cycle", /self: \[Circular\]/], ["bomb", /^.{20000}…$/s], ["huge", /"x{19000,20000}…$/], ["blob", /Blob\(28 B, "text\/html"\)/],
    ["big", /1180591620717411303424n,\s+vast: BigInt\(over/], ["binary", /Uint8Array\(1,000,000\) <(ab ){256}…>/],
    ["Map", /Set\(1\) {\s+1\s+} => Date\(invalid\)/], ["props", /toString: 1,\s+bidi: "\\u202e"/],
    ["form", /ArrayBuffer\(10\) "name\\r\\nZoë",\s+long: Uint8Array\(150,000\) "€+…$/], ["DOMPoint", /x: 7,\s+y: 8/],
  ]) {
    await ui.select(row);
    await ui.says(".body", body);
  }
  await page.evaluate(() => { console.log = (row) => { globalThis.logged = row; }; });
  await ui.select("huge");
  await ui.click("button", "Log to console");
  await until(page, () => globalThis.logged?.body.huge.length === 5_000_000);
  for (const view of VIEWS.slice(1)) {
    await ui.view(view);
    await ui.says("#view", /<img/);
    await ui.select("<img");
    await ui.says(".details", /<img src=x onerror=alert\(1\)>/);
    assert.equal(await page.evaluate(() => root.querySelectorAll("img").length), 0, view);
  }
});
