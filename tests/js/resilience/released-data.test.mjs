/** The databases that the released build 60f9f05 wrote: a broker, its outbox and an application's. fixtures/schemas/write-2-released.mjs says what is in them. */
import { readFileSync } from "node:fs";
import { gunzipSync } from "node:zlib";
import { inPage } from "../fixtures/harness.mjs";

const SAVED = JSON.parse(gunzipSync(readFileSync(new URL("../fixtures/schemas/2-released.json.gz", import.meta.url))));

/** Runs in the page. Restores the databases, and opens the broker so many hours after they were written. */
async function setUp(h, pb, { saved, hours }) {
  const [{ restore }, { HOUR, START }, staging] = await Promise.all(
    ["database", "notes", "staging"].map((name) => import(`/fixtures/${name}.mjs`)),
  );
  const { testClock } = await import("pocket-broker/testing");
  const { databases, ...written } = pb.decodeBody(saved);
  for (const [name, database] of Object.entries(databases)) {
    h.forget(name);
    await restore(database, name);
  }
  const clock = testClock(START + hours * HOUR);
  h.stopClock(clock.now());
  const broker = await h.open({ clock }, "released");
  const app = new staging.App("released-app");
  const advanceTo = (hour, ms = 0) => clock.advance(START + hour * HOUR + ms - clock.now());
  const states = async (queue, filter) =>
    (await broker.pending(queue, filter).toArray()).map(({ body, state }) => `${body.trim()}: ${state}`).sort();
  async function handle(queue) {
    const handled = [];
    await broker.drain(queue, (messages) => {
      handled.push(...h.bodies(messages).map((body) => body.trim()));
    });
    return handled;
  }
  /** Checks that a message has one state until the last millisecond before the hour, and the other from then on. */
  async function expectChange(hour, queue, body, before, after) {
    for (const [ms, state] of [
      [-1, before],
      [0, after],
    ]) {
      await advanceTo(hour, ms);
      h.equal(
        (await states(queue)).filter((row) => row.startsWith(`${body}:`)),
        [`${body}: ${state}`],
        `${ms} ms from hour ${hour}`,
      );
    }
  }
  const expired = async () =>
    (await broker.failed().toArray())
      .filter(({ exceptionType }) => exceptionType === "Expired")
      .map(({ body }) => body)
      .sort();
  return { ...written, ...staging, broker, app, advanceTo, states, handle, expectChange, expired };
}

function withReleasedData(title, body, hours = 0.25) {
  inPage(title, `async (h, pb, given) => (${body})(h, await (${setUp})(h, pb, given))`, {
    argument: { saved: SAVED, hours },
  });
}

withReleasedData(
  "every message is listed as the released build listed it",
  async (h, t) => {
    for (const [queue, rows] of Object.entries(t.pending)) {
      // Rows have more fields now, and a ready one may have a `lastError`.
      const released = (row) =>
        Object.keys(rows[0])
          .filter((field) => field !== "lastError" || row.state !== "ready")
          .map((field) => [field, row[field]]);
      h.equal((await t.broker.pending(queue).toArray()).map(released), rows.map(released), queue);
    }
  },
  0,
);

withReleasedData("a held message keeps its key waiting until it is retried or expires", async (h, t) => {
  await t.advanceTo(6, -1);
  h.equal(await t.handle("held"), []);
  await t.advanceTo(6);
  h.equal(await t.handle("held"), ["behind expiring"]);
  await t.advanceTo(10_000);
  h.equal(await t.handle("held"), []);
  h.equal(await t.broker.retryNow("held", { key: "a" }), 1);
  h.equal(await t.handle("held"), ["held", "behind held"]);
  h.equal(await t.states("held"), ["held, expiring: failed"]);
});

withReleasedData("messages arrive and expire on time", async (h, t) => {
  await t.expectChange(1, "timed", "expiring", "ready", "failed");
  await t.expectChange(2, "timed", "delayed", "delayed", "ready");
  await t.expectChange(3, "timed", "delayed, expiring", "delayed", "ready");
  await t.expectChange(4, "timed", "delayed, expiring", "ready", "failed");
  await t.expectChange(5, "brief", "expiring with its queue", "ready", "failed");
  await t.expectChange(7, "timed", "at a time", "delayed", "ready");
  h.equal(await t.handle("timed"), ["delayed", "at a time"]);
  h.equal(await t.expired(), ["delayed, expiring", "expiring", "expiring with its queue", "held, expiring"]);
});

withReleasedData(
  "what fell due before the upgrade arrives or expires at once",
  async (h, t) => {
    await t.broker.poll();
    h.equal(
      [await t.handle("timed"), await t.handle("brief"), await t.handle("held")],
      [["delayed", "at a time"], [], ["behind expiring"]],
    );
    h.equal(await t.expired(), ["delayed, expiring", "expiring", "expiring with its queue", "held, expiring"]);
  },
  1_000,
);

withReleasedData("queues keep their maxLength and timeToLive", async (h, t) => {
  await h.rejects(t.broker.enqueue("full", "one too many"), { code: "QueueFull" });
  await t.broker.enqueue("brief", "new");
  await t.expectChange(5.25, "brief", "new", "ready", "failed");
});

withReleasedData("staged records are relayed once, although the last relay died before its deletes", async (h, t) => {
  const relay = t.broker.relay(t.app.source);
  await h.until(async () => (await t.app.keys()).length === 1, "only the record for the full queue is left");
  h.equal(h.bodies(await t.broker.receive("full", { top: 2 })), ["first", "second"]);
  await relay.idle();
  await relay.stop();
  h.equal([await t.app.keys(), await t.handle("full")], [[], ["third"]]);
  h.equal(await t.states("mail"), [
    "at a time: delayed",
    "delayed, expiring: delayed",
    ...["expiring", "original", "relayed, not deleted", "replacement", "unordered", "urgent"].map(
      (body) => `${body}: ready`,
    ),
  ]);
});

withReleasedData("staged records keep their ids and options, and their times count from the staging", async (h, t) => {
  await t.handle("full");
  await t.relayOnce(t.broker, t.app.source);
  const { messageId, body, headers } = await t.broker.pending("mail", { key: 7 }).first();
  h.equal([messageId, body, headers], [t.ids.replacement, "replacement", { by: "me" }]);
  h.equal(h.bodies(await t.broker.receive("mail")), ["urgent"]);
  await t.expectChange(1, "mail", "expiring", "ready", "failed");
  await t.expectChange(2, "mail", "delayed, expiring", "delayed", "ready");
  await t.expectChange(3, "mail", "delayed, expiring", "ready", "failed");
  await t.expectChange(4, "mail", "at a time", "delayed", "ready");
});

withReleasedData(
  "stored requests are sent once after the server's pause, with the keys that the released build would have used",
  async (h, t) => {
    const [{ fakeServer }, { replay }] = await Promise.all([
      import("/fixtures/http-senders.mjs"),
      import("pocket-broker/http"),
    ]);
    const server = fakeServer(() => 200);
    const sent = () =>
      server.requests
        .splice(0)
        .map(({ url, key }) => [new URL(url).pathname.slice(1), key])
        .sort();
    const written = Object.fromEntries(t.pending.requests.map((row) => [row.key, row]));
    const doubtful = (await t.broker.pending("requests").toArray()).filter(({ mayBeApplied }) => mayBeApplied);
    h.equal(
      doubtful.map(({ key }) => key),
      Object.keys(t.sentKeys),
      "whatever the released build has sent may be applied",
    );
    await t.relayOnce(t.broker);
    t.broker.activate("requests", replay({ fetch: server.fetch }));
    await t.advanceTo(0.5, -1);
    h.equal(sent(), []);

    await t.advanceTo(0.75);
    const { init, headers, body } = server.requests.find(({ url }) => url === "https://api.test/unsent");
    h.equal([init.method, init.credentials, headers.get("If-Match"), body], ["PUT", "include", "7", "bytes"]);
    h.equal(sent(), [
      ["paused", t.sentKeys.paused],
      ["staged", t.ids.request],
      ["unanswered", t.sentKeys.unanswered],
      ["unsent", written.unsent.messageId],
    ]);

    // The released build stored the next key with each refusal.
    h.equal(await t.broker.retryNow("requests"), 2);
    await t.advanceTo(1);
    h.equal(
      sent(),
      ["held", "refused"].map((key) => [key, written[key].headers.HttpRetryKey]),
    );
    h.equal(await t.broker.pending("requests").toArray(), []);
  },
);
