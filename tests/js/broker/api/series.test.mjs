/** Messages that repeat, in the package. tests/client has the rules. */
import { inPage, withPages } from "../../fixtures/harness.mjs";

const withNotes = (body) =>
  `async (h, pb, argument) => (${body})(h, pb, await import("/fixtures/notes.mjs"), argument)`;
const test = (title, body) => inPage(title, withNotes(body));

test("a series keeps its time and its headers through a codec and a custom store", async (h, _, t) => {
  const { dump } = await import("/fixtures/database.mjs");
  const { indexedDbStore } = await import("/indexed-db-store.js");
  const salted = (body) => new TextEncoder().encode(JSON.stringify([Math.random(), body]));
  const flip = (bytes) => bytes.map((byte) => 255 - byte);
  const codec = {
    id: "salted",
    encode: (body) => flip(salted(body)),
    decode: (bytes) => JSON.parse(new TextDecoder().decode(flip(bytes)))[1],
  };
  for (const delayedDelivery of [{}, { store: indexedDbStore(h.name()) }]) {
    const clock = t.newClock();
    const broker = await t.open({ codec, clock, delayedDelivery });
    const options = { key: "pull", repeat: { every: 10_000 }, headers: { by: "me" } };
    const id = await broker.enqueue("notes", "secret", options);
    await clock.advance(5_000);
    h.equal(await broker.enqueue("notes", "secret", options), id);
    const { repeat, headers, dueAt } = await broker.pending("notes").first();
    h.equal([repeat, headers, dueAt], [options.repeat, options.headers, new Date(t.START + 10_000)]);
    await clock.advance(5_000);
    for (const due of [10_000, 20_000]) {
      const [message] = await broker.receive("notes");
      h.equal([message.body, message.headers, message.scheduledFor], ["secret", { by: "me" }, new Date(t.START + due)]);
      await clock.advance(10_000);
    }
    h.equal(JSON.stringify(await dump(broker.name)).includes("secret"), false);
  }
});

test("a wrong `repeat` is refused by name, and stores nothing", async (h, _, t) => {
  const { openOutbox } = await import("pocket-broker/outbox");
  const broker = await t.open();
  const refused = (call, argument) => h.rejects(call, { code: "InvalidArgument", details: { argument } });
  for (const [repeat, argument] of [
    [60_000, "repeat"],
    [{}, "repeat"],
    [{ cron: "0 8 * * *" }, "repeat.cron"],
    [{ at: 8 }, "repeat.at"],
    [{ at: "25:00" }, "repeat.at"],
    [{ at: "08:00", weekdays: 1 }, "repeat.weekdays"],
    [{ at: "08:00", weekdays: ["Mon"] }, "repeat.weekdays[0]"],
    [{ at: "08:00", weekdays: [1.5] }, "repeat.weekdays"],
    [{ every: "1h" }, "repeat.every"],
    [{ every: t.START }, "repeat.every"],
  ]) {
    await refused(broker.enqueue("notes", 1, { key: "k", repeat }), argument);
  }
  const options = { key: "k", repeat: { every: t.HOUR } };
  await refused(broker.enqueueMany("notes", [1], options), "repeat");
  const outbox = await openOutbox(broker.name);
  h.equal(await outbox.enqueue("notes", 1, options).catch(({ details }) => details.argument), "repeat");
  h.equal(await t.states(broker), []);
});

withPages(
  "a daily series follows the browser's zone over daylight saving time, a closed app and a flight",
  1,
  async ([tab]) => {
    const reopen = withNotes(async (h, _, t, time) => {
      await h.state.broker?.close();
      const clock = { now: () => new Date(time).getTime(), sleep: () => new Promise(() => {}) };
      const broker = await t.open({ clock }, h.state.broker?.name);
      if (h.state.broker === undefined) await broker.enqueue("notes", 1, { key: "k", repeat: { at: "2:30" } });
      h.state.broker = broker;
      await broker.poll();
      const local = (date) => date.toLocaleString("sv").slice(5, 16);
      const due = (await broker.receive("notes", { top: Infinity })).map(({ scheduledFor }) => local(scheduledFor));
      const { dueAt, repeat } = await broker.pending("notes").first();
      return [...due, `next ${local(dueAt)} by ${repeat.at}`];
    });
    const after = async (zone, time) => {
      await tab.page.emulateTimezone(zone);
      return tab.step(reopen, time);
    };
    const found = [
      await after("Europe/Berlin", "2027-03-27T12:00"),
      await after("Europe/Berlin", "2027-04-02T12:00"),
      await after("America/New_York", "2027-04-02T23:00"),
      await after("Europe/Berlin", "2027-04-03T02:00"),
    ];
    await tab.run((h, _, found) => {
      const next = "next 04-03 02:30 by 02:30";
      h.equal(found, [["next 03-28 03:30 by 02:30"], ["03-28 03:30", next], [next], [next]]);
    }, found);
  },
  { only: "chromium" },
);
