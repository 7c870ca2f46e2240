/** The module of examples/scheduled-reminder/README.md, taken from the page. */
import { inPage, scripts, withPages } from "../fixtures/harness.mjs";
import { plan, read } from "../support/code-blocks.mjs";

scripts.set("/reminders.js", plan(read("examples/scheduled-reminder/README.md")).programs[0].code);

/** Runs in the page. Opens the recipe at a local time, with the series "pills". While `app.answer` is a promise, a reminder stays on the screen. */
async function openApp(h, start, hour = 8, minute = 0) {
  const recipe = await import("/reminders.js");
  let now = new Date(start).getTime();
  const local = (date) => date.toLocaleString("sv").slice(5, 16);
  h.patch(
    globalThis,
    "Date",
    (Real) =>
      new Proxy(Real, {
        construct: (_, given) => new Real(...(given.length > 0 ? given : [now])),
        get: (_, name) => (name === "now" ? () => now : Real[name]),
      }),
  );
  const isEmpty = async (queue) => (await app.broker.count(queue)) === 0;
  const app = {
    ...recipe,
    shown: [],
    /** Opens the broker at a later time, as after a pause in which the app was closed. */
    async openAt(time) {
      await app.broker?.close();
      now = new Date(time).getTime();
      app.broker = h.subscribe(
        await recipe.openReminders((text, { signal }) => {
          app.shown.push(`${local(new Date())} ${text}`);
          app.signal = signal;
          return app.answer;
        }),
      );
      await app.broker.poll();
    },
    async scheduled() {
      await h.until(() => isEmpty("reminders"), "the handler");
      return (await app.broker.pending("reminders").toArray()).map(({ dueAt, body }) => `${local(dueAt)} ${body.text}`);
    },
  };
  h.forget("agenda");
  h.afterwards(() => app.broker.close());
  await app.openAt(start);
  await app.setReminder(app.broker, "pills", { text: "old", hour, minute });
  await app.scheduled();
  return app;
}
scripts.set("/app.js", `export ${openApp}`);

inPage(
  "a series keeps its time when the app opens 14 hours late, after missed days, and after a postponed occurrence",
  async (h) => {
    const app = await (await import("/app.js")).openApp(h, "2027-03-01T07:00");
    await app.openAt("2027-03-01T22:00");
    h.equal(await app.scheduled(), ["03-02 08:00 old"]);
    await app.openAt("2027-03-06T07:00");
    h.equal(await app.scheduled(), ["03-06 08:00 old"]);
    const { messageId } = await app.broker.pending("reminders", { key: "pills" }).first();
    await app.broker.delayed.reschedule(messageId, new Date("2027-03-06T10:00"));
    await app.openAt("2027-03-06T10:00");
    h.equal(await app.scheduled(), ["03-07 08:00 old"]);
    h.equal(app.shown, ["03-01 22:00 old", "03-06 07:00 old", "03-06 10:00 old"]);
  },
);

for (const [verb, expected] of [
  ["setReminder", ["03-01 09:00 new"]],
  ["stopReminder", []],
]) {
  inPage(
    `${verb} ends the old series, also while its reminder is shown`,
    async (h, _, { verb, expected }) => {
      const app = await (await import("/app.js")).openApp(h, "2027-03-01T07:00");
      const dismissed = Promise.withResolvers();
      app.answer = dismissed.promise;
      await app.openAt("2027-03-01T08:00");
      await h.until(() => app.signal, "the reminder");
      await app[verb](app.broker, "pills", { text: "new", hour: 9, minute: 0 });
      dismissed.resolve();
      h.equal(await app.scheduled(), expected);
      h.ok(app.signal.aborted);
      await app.openAt("2027-03-02T08:30");
      await app.scheduled();
      h.equal(
        app.shown.filter((line) => line.endsWith("old")),
        ["03-01 08:00 old"],
      );
    },
    { argument: { verb, expected } },
  );
}

inPage("a change that fails after its cancel leaves the old series", async (h) => {
  const app = await (await import("/app.js")).openApp(h, "2027-03-01T07:00");
  const change = app.setReminder(app.broker, "pills", { text: () => {}, hour: 9, minute: 0 });
  h.equal(await change.catch((error) => error.code), "NotCloneable");
  h.equal(await app.scheduled(), ["03-01 08:00 old"]);
});

withPages(
  "a series at 02:30 appears once a day when the clock skips or repeats that time",
  1,
  async ([tab]) => {
    await tab.page.emulateTimezone("Europe/Berlin");
    await tab.run(async (h) => {
      const app = await (await import("/app.js")).openApp(h, "2027-03-27T12:00", 2, 30);
      h.equal(await app.scheduled(), ["03-28 03:30 old"]);
      await app.openAt("2027-03-28T03:30");
      h.equal(await app.scheduled(), ["03-29 02:30 old"]);
      await app.openAt("2027-10-31T02:30+02:00");
      h.equal(await app.scheduled(), ["11-01 02:30 old"]);
    });
  },
  { only: "chromium" },
);
