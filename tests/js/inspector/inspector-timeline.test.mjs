/** The inspector's timelines, on a saga that runs in another tab. */
import assert from "node:assert/strict";
import { driver, inspect, inspectorTests, OFFERED, openSaga } from "../support/inspector.mjs";
import { MARKUP, shows } from "../support/on-page.mjs";

const { onPage, opened } = inspectorTests();

const draws = (page, expected) =>
  shows(
    () => page.evaluate(() => [...globalThis.root.querySelectorAll(".label")].map((label) => label.textContent)),
    expected,
  );

/** `prepare` runs in the application's tab, and resolves with the id or handle whose timeline is opened. */
function onTimeline(title, prepare, body) {
  onPage(title, async (app, open) => {
    const name = await openSaga(app);
    const conversation = await app.evaluate(prepare, MARKUP);
    const page = await open();
    await page.goto(`${page.url()}?${new URLSearchParams({ db: name, conversation })}`);
    await opened(page);
    await body(await driver(page), app, page);
  });
}

onPage("three faults of a running saga show their causes, and an edit repairs the first", async (app, open) => {
  const name = await openSaga(app);
  await app.evaluate(async () => {
    const { broker, saga } = globalThis;
    broker.activate("suppliers", saga.suppliers);
    broker.activate("trips", saga.trips);
    await saga.book(broker, { city: "Lisbon", nights: "two" });
    for (const supplier of ["Cars", "Hotles"]) await saga.book(broker, { city: "Rome" }, ["Flights", supplier]);
  });
  const page = await open();
  const ui = await inspect(page, name);
  await ui.view("Conversations");
  await ui.says(".total", /^6 conversations$/);
  await ui.set("[aria-label=State]", "stuck");
  await ui.hasRows(
    ["Conversation", "State"],
    ["Trips → Hotels|On hold", "Trips → Cars|Error", "Trips → Hotles|No route"],
  );
  await ui.says("[role=rowgroup]", /must be a number.*"Cars" does not accept the contract.*mean “Hotels”/);
  await ui.set("[type=search]", "lisbon");
  await ui.hasRows(["Conversation"], ["Trips → Hotels"]);
  await ui.select("On hold");
  await page.keyboard.press("Enter");
  await ui.says(".subject h2", /^Trips → Hotels$/);
  await ui.view("Groups");
  await ui.set("[type=search]", "city");
  await shows(async () => (await ui.text("[role=row] .bad")).split("|").sort(), ["Error", "No route", "On hold"]);

  await ui.view("Errors");
  await ui.select("Lisbon");
  await ui.click("button", "Show timeline");
  await ui.says("[role=row][aria-selected=true]", /Book Trips → Hotels: On hold/);
  await ui.click("button", "Group of Trips");
  const before = ["Book Trips → Flights: Sent, retained", "Booked Flights → Trips: Received, retained"];
  const timer = "Give up Trips → Trips: Timer running";
  await draws(page, [before[0], "Book Trips → Hotels: On hold", before[1], timer]);
  await ui.select("On hold");
  await ui.act("Edit and retry", /new body/, () => ui.set("textarea", '{ "city": "Lisbon", "nights": 2 }'));
  await ui.says(".states", /booked: \[\s+"Flights",\s+"Hotels"/);
  const hotel = ["Book Trips → Hotels: Sent, retained", "Booked Hotels → Trips: Received, retained"];
  await draws(page, [before[0], hotel[0], before[1], hotel[1], timer]);
  await ui.says(".notes", /Timer It waits[^|]*“Flights”\.$/);
});

onPage("a refused contract is shown although its dialog ended before the inspector opened", async (app, open) => {
  const name = await openSaga(app);
  await app.evaluate(async () => {
    const [dialog] = await globalThis.saga.book(globalThis.broker, {}, ["Cars"]);
    await dialog.receive();
    await dialog.end({ archive: true });
  });
  const ui = await inspect(await open(), name);
  await ui.says(".drops", /“Cars” with the contract “Booking”.*does not accept the contract/);
  await ui.click(".drops button");
  await ui.says(".subject, .notes", /Trips → Cars.*Ended by Error.*-8409/);
});

onTimeline(
  "the sentence follows a conversation through every wait",
  async () => {
    globalThis.dialog = await globalThis.broker.beginDialog({ from: "Trips", to: "Flights", contract: "Booking" });
    return globalThis.dialog.conversationId;
  },
  async (ui, app) => {
    await app.evaluate(() => {
      const fail = () => Promise.reject(new Error("No answer"));
      globalThis.handleSlowly = () =>
        void globalThis.broker.drain("suppliers", ([request]) => {
          globalThis.request = request;
          return new Promise((resolve) => {
            globalThis.finish = resolve;
          });
        });
      globalThis.failWith = (recoverability) => globalThis.broker.drain("suppliers", fail, { recoverability });
    });
    for (const [act, word, arrow] of [
      [() => {}, "Nothing sent"],
      [() => globalThis.broker.alterQueue("suppliers", { status: "off" }), "Nothing sent"],
      [() => globalThis.dialog.send("Book", 1), "Queue off", "In transmission"],
      [() => globalThis.broker.alterQueue("suppliers", { status: "on" }), "No reader", "Ready"],
      [() => globalThis.broker.alterQueue("suppliers", { activation: "off" }), "Paused"],
      [() => globalThis.broker.alterQueue("suppliers", { activation: "on" }), "No reader"],
      [() => globalThis.failWith({ immediateRetries: 0, timeIncrease: 3_600_000 }), "Retrying", "Retrying"],
      [() => globalThis.broker.retryNow("suppliers"), "No reader"],
      [() => globalThis.failWith({ immediateRetries: 0, delayedRetries: 0, finally: "hold" }), "On hold", "On hold"],
      [() => globalThis.broker.retryNow("suppliers"), "No reader", "Ready"],
      [() => globalThis.handleSlowly(), "Running"],
      [() => globalThis.finish(), "Other side", "Sent"],
      [() => globalThis.dialog.beginTimer(3_600_000), "Timer", "Timer running"],
      [() => globalThis.dialog.send("Cancel", 2, { delay: 60_000 }), "Delayed", "Delayed"],
      [() => globalThis.broker.endConversation(globalThis.request), "No reader", "with Trips"],
      [() => globalThis.dialog.receive(), "Not ended", "Flights → Trips: Received"],
    ]) {
      await app.evaluate(act);
      await ui.says(".wait .badge", new RegExp(`^${word}$`));
      if (arrow) await ui.says(".label", new RegExp(`: ${arrow}|${arrow}, `));
    }
  },
);

onTimeline(
  "a delayed message that stays due because its sender's queue is off gives that reason",
  async () => {
    const { broker } = globalThis;
    const dialog = await broker.beginDialog({ from: "Trips", to: "Flights", contract: "Booking" });
    const id = await dialog.send("Book", 1, { delay: 3_600_000 });
    await broker.alterQueue("trips", { status: "off" });
    await broker.delayed.reschedule(id, Date.now());
    return dialog.handle;
  },
  async (ui) => {
    await ui.says(".wait .badge", /^Queue off$/);
    await ui.view("Delayed");
    await ui.hasRows(["Due"], ["Queue off"]);
    await ui.select();
    await ui.says(".details [aria-label='Waits for']", /“trips”/);
  },
);

onTimeline(
  "a route in another tab counts, and a message in transmission shows its body and headers",
  async () => {
    const { broker } = globalThis;
    const dialog = await broker.beginDialog({ from: "suppliers", to: "Bank", lifetime: 86_400_000 });
    await dialog.send("DEFAULT", "pay", { headers: { Trace: "t-1" } });
    return dialog.handle;
  },
  async (ui, app, page) => {
    await ui.says(".wait", /^No route [^?]*$/);
    await draws(page, [
      "DEFAULT suppliers → Bank: In transmission",
      "Lifetime ends suppliers → Bank: of suppliers and Bank",
    ]);
    await ui.select("pay");
    await ui.says(".details pre", /^"pay"\|{\s+Trace: "t-1"\s+}$/);
    await app.evaluate(async () => {
      const send = async (envelopes) => envelopes.map(() => ({ status: "retry", after: 600_000, reason: "503" }));
      await globalThis.broker.route({ service: "Bank", transport: { send } });
    });
    await ui.says(".wait", /^Not delivered .* at [\d: -]+: 503\.$/);
  },
);

onTimeline(
  "a timeline stays while its sides end, and is then read from the archive",
  async () => {
    const { broker, saga } = globalThis;
    globalThis.dialogs = await saga.book(broker, { city: "Venice", nights: 2 });
    await broker.drain("suppliers", saga.suppliers);
    return globalThis.dialogs[1].conversationId;
  },
  async (ui, app, page) => {
    await draws(page, ["Book Trips → Hotels: Sent, retained", "SoldOut Hotels → Trips: Ready"]);
    await app.evaluate(async () => {
      const { broker, saga, dialogs } = globalThis;
      await broker.drain("trips", saga.trips);
      await dialogs[0].end({ archive: true });
      await broker.drain("suppliers", saga.suppliers);
    });
    await ui.says(".wait .badge", /^Ended$/);
    await draws(page, [
      "Book Trips → Hotels: Sent, archived",
      "SoldOut Hotels → Trips: Received, archived",
      "Ended Trips: with Hotels",
    ]);
    await ui.click("button", "Group of Trips");
    await ui.says(".services", /^TripsFlightsHotels$/);
    await ui.set("[aria-label=Order]", "newest");
    await ui.says(".label b", /^Ended\|(Ended\|Cancel|Cancel\|Ended)\|SoldOut\|Booked\|Book\|Book$/);
  },
);

onTimeline(
  "a failed message stays on the timeline of an ended conversation, by its id and from Errors, and offers no retry",
  async () => {
    const { broker, saga } = globalThis;
    const [dialog] = await saga.book(broker, { nights: "two" }, ["Hotels"]);
    await broker.drain("suppliers", saga.suppliers, { recoverability: { finally: "error-queue" } });
    await dialog.end({ archive: true });
    await broker.drain("suppliers", saga.suppliers);
    return dialog.conversationId;
  },
  async (ui, _, page) => {
    const arrows = ["Book Trips → Hotels: Failed", "Ended Trips: with Hotels"];
    await draws(page, arrows);
    await ui.view("Errors");
    await ui.select();
    await ui.click("button", "Show timeline");
    await draws(page, arrows);
    await ui.says(`.wait .badge, .details ${OFFERED}`, /^Failed\|Discard$/);
  },
);

onTimeline(
  "a target that ends with cleanup leaves its initiator stuck",
  async () => {
    const { broker, saga } = globalThis;
    const [dialog] = await saga.book(broker, {}, ["Hotels"]);
    await broker.endConversation((await broker.receive("suppliers"))[0], { cleanup: true });
    return dialog.handle;
  },
  (ui) => ui.says(".wait .badge, .label b", /^Peer gone\|Book\|Ended\|Give up$/),
);

onTimeline(
  "without retention it says that messages are gone, and still shows the Error and the state of a held group",
  async () => {
    const { broker } = globalThis;
    const dialog = await broker.beginDialog({ from: "suppliers", to: "suppliers" });
    await dialog.send("DEFAULT", 1);
    await broker.setGroupState(dialog, "first");
    globalThis.dialog = dialog;
    return dialog.handle;
  },
  async (ui, app, page) => {
    await draws(page, ["DEFAULT suppliers → suppliers: Ready"]);
    assert.equal(await ui.text(".notes .note"), "");
    await app.evaluate(async () => {
      const { broker, dialog } = globalThis;
      const [request] = await broker.receive("suppliers");
      await broker.endConversation(request, { error: { code: 7, description: "No." } });
      await dialog.receive();
    });
    await ui.says(".notes .note", /gone.*retention is off in “suppliers”/);
    await ui.says("[role=rowgroup]", /Error suppliers.*code: 7/);
    await app.evaluate(async () => {
      const { broker, dialog } = globalThis;
      await broker.setGroupState(dialog, "second");
      await new Promise((held) => {
        broker.transaction((tx) => tx.setGroupState(dialog, "uncommitted").then(() => new Promise(held)));
      });
    });
    await ui.says(".states pre", /^"second"$/);
  },
);

onTimeline(
  "10,000 messages are read page by page, from either end, and names stay text",
  async (markup) => {
    const { broker } = globalThis;
    await broker.define({
      messageTypes: { [markup]: "none" },
      contracts: { Any: { [markup]: "any" } },
      services: { [markup]: { queue: "trips", contracts: ["Any"] } },
    });
    globalThis.dialog = await broker.beginDialog({ from: "Trips", to: markup, contract: "Any" });
    await globalThis.dialog.sendMany(Array.from({ length: 10_000 }, (_, n) => ({ messageType: markup, body: { n } })));
    return globalThis.dialog.conversationId;
  },
  async (ui, app, page) => {
    async function readsAFewFromEachEnd(status) {
      for (const [order, first] of [
        ["newest", "n: 9999 .*n: 9998 "],
        ["oldest", "n: 0 .*n: 1 "],
      ]) {
        await ui.set("[aria-label=Order]", order);
        await ui.says("[role=rowgroup]", new RegExp(`: ${status}{ ${first}`));
        await ui.says(".total", /^2\d\d\+ events$/);
      }
    }
    await ui.says(".wait", /reader/);
    await readsAFewFromEachEnd("Ready");
    assert.ok((await ui.text(".services, .label b")).includes(`Trips${MARKUP}|${MARKUP}`));
    assert.equal(await page.evaluate(() => globalThis.root.querySelector("img")), null);
    await app.evaluate(async () => {
      const { broker, dialog } = globalThis;
      await dialog.end({ archive: true });
      await broker.endConversation(await broker.select("trips").first(), { archive: true });
    });
    await readsAFewFromEachEnd("Never read, archived");
    await ui.select("n: 0 ");
    await page.keyboard.press("End");
    await ui.says(".total", /^10,003 events$/);
  },
);

onTimeline(
  "a side that ends with an error keeps its archived messages and draws its Error once, until the archive is purged",
  async () => {
    const { broker, saga } = globalThis;
    await broker.alterQueue("suppliers", { archive: true });
    const [dialog] = await saga.book(broker, {}, ["Flights"]);
    await broker.drain("suppliers", saga.suppliers);
    await dialog.receive();
    await dialog.end({ error: { code: 7, description: "No." }, archive: true });
    return dialog.conversationId;
  },
  async (ui, app) => {
    const isComplete = async (arrows) => {
      await ui.says(".label b", arrows);
      assert.equal(await ui.text(".notes .note"), "");
    };
    await isComplete(/^Book\|Booked\|Error\|Ended$/);
    await app.evaluate(async () => {
      const [error] = await globalThis.broker.receive("suppliers");
      await globalThis.broker.endConversation(error);
    });
    await isComplete(/^Book\|Booked\|Error\|Ended\|Ended$/);
    // For a moment there are rows but no services. An SVG error in the console would fail the test.
    await app.evaluate(() => globalThis.broker.purgeArchive(Date.now() + 60_000));
    await ui.says(".empty", /Nothing is stored/);
  },
);

onTimeline(
  "a message that is dropped at an end shows its cause on the timeline, in the overview and in the archive",
  async () => {
    const dialog = await globalThis.broker.beginDialog({ from: "Trips", to: "Bank" });
    await dialog.send("DEFAULT", "pay");
    await dialog.end({ error: { code: 7, description: "No." }, archive: true });
    return dialog.handle;
  },
  async (ui, _, page) => {
    await draws(page, [
      "DEFAULT Trips → Bank: Dropped, archived",
      "Error Trips → Bank: In transmission",
      "Ended Trips: with Bank",
    ]);
    assert.equal(await ui.text(".notes .note"), "");
    const cause = await ui.text(".cause");
    await ui.view("Overview");
    await ui.says(".dropped td", /^1$/);
    await ui.click(".dropped button", cause);
    await ui.hasRows(["Why it was dropped", "Body"], [`${cause}|"pay"`]);
  },
);
