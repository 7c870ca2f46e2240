/**
 * The databases that the released builds 60f9f05 and 37ee04b wrote: a broker, its outbox and an application's.
 * write-2-released.mjs and write-3-released.mjs in fixtures/schemas say what is in them.
 */
import { readFileSync } from "node:fs";
import { gunzipSync } from "node:zlib";
import { browserName, inPage } from "../../fixtures/harness.mjs";

/** @type {(format: number) => unknown} */
const savedIn = (format) =>
  JSON.parse(gunzipSync(readFileSync(new URL(`../../fixtures/schemas/${format}-released.json.gz`, import.meta.url))));

/** Runs in the page. Restores the databases, and opens the broker so many hours after they were written. */
async function setUp(h, pb, { saved, hours, only }) {
  const [{ restore }, { HOUR, START }, staging] = await Promise.all(
    ["database", "notes", "staging"].map((name) => import(`/fixtures/${name}.mjs`)),
  );
  const { testClock } = await import("pocket-broker/testing");
  const { databases, ...written } = pb.decodeBody(saved);
  for (const [name, database] of Object.entries(databases)) {
    h.forget(name);
    if (!only || name === only) await restore(database, name);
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

/** `only` names the one database to restore. Without the others, nothing is staged. */
function withReleasedData(title, body, { hours = 0.25, only } = {}) {
  inPage(title, `async (h, pb, given) => (${body})(h, await (${setUp})(h, pb, given))`, {
    argument: { saved: savedIn(2), hours, only },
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
  { hours: 0, only: "released" },
);

withReleasedData(
  "a held message keeps its key waiting until it is retried, also beyond its time to live",
  async (h, t) => {
    await t.advanceTo(10_000);
    h.equal(await t.handle("held"), []);
    h.equal(await t.broker.retryNow("held", { key: "a" }), 1);
    h.equal(await t.handle("held"), ["held", "behind held"]);
    h.equal(await t.states("held"), ["behind expiring: ready", "held, expiring: failed"]);
  },
);

withReleasedData(
  "messages arrive and expire on time",
  async (h, t) => {
    await t.expectChange(1, "timed", "expiring", "ready", "failed");
    await t.expectChange(2, "timed", "delayed", "delayed", "ready");
    await t.expectChange(3, "timed", "delayed, expiring", "delayed", "ready");
    await t.expectChange(4, "timed", "delayed, expiring", "ready", "failed");
    await t.expectChange(5, "brief", "expiring with its queue", "ready", "failed");
    await t.expectChange(7, "timed", "at a time", "delayed", "ready");
    h.equal(await t.handle("timed"), ["delayed", "at a time"]);
    h.equal(await t.expired(), ["delayed, expiring", "expiring", "expiring with its queue"]);
  },
  { only: "released" },
);

withReleasedData(
  "what fell due before the upgrade arrives or expires at once",
  async (h, t) => {
    await t.broker.poll();
    h.equal(
      [await t.handle("timed"), await t.handle("brief"), await t.handle("held")],
      [["delayed", "at a time"], [], []],
    );
    h.equal(await t.expired(), ["delayed, expiring", "expiring", "expiring with its queue"]);
  },
  { hours: 1_000, only: "released" },
);

withReleasedData("queues keep their maxLength and timeToLive", async (h, t) => {
  await h.rejects(t.broker.enqueue("full", "one too many"), { code: "QueueFull" });
  await t.broker.enqueue("brief", "new");
  await t.expectChange(5.25, "brief", "new", "ready", "failed");
});

withReleasedData("staged records are relayed once, although the last relay died before its deletes", async (h, t) => {
  // The released build's checkpoint names the store, so it needs no call of `relay`.
  h.equal(await t.handle("full"), ["first", "second", "third"]);
  await h.until(async () => (await t.app.keys()).length === 0, "the store is empty");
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
  h.equal(h.bodies(await t.broker.receive("mail", { top: Infinity })), ["urgent"]);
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

/** @type {(h: object, t: object) => Promise<object>} Runs in the page. Adds the helpers for the data of 37ee04b. */
async function setUpFormat3(h, t) {
  const { fakeServer } = await import("/fixtures/http-senders.mjs");
  const { START } = await import("/fixtures/notes.mjs");
  const { replay } = await import("pocket-broker/http");
  /** Checks that a body is whole, and gives its name. */
  async function nameOf({ file, text }) {
    h.equal(
      [await file.text(), file.type, file.lastModified, text === file.name.padEnd(66_000)],
      [file.name, "image/png", START, true],
    );
    return file.name;
  }
  const namesOf = async (rows) => (await Promise.all(rows.map(({ body }) => nameOf(body.body ?? body)))).sort();
  async function handleFiles(queue = "files") {
    const handled = [];
    await t.broker.drain(queue, (messages) => void handled.push(...messages.filter(({ body }) => body)));
    return namesOf(handled);
  }
  /** Starts to send. `sent` gives the paths of the requests since its last call. */
  function send(answer) {
    const server = fakeServer(answer);
    t.broker.activate("requests", replay({ fetch: server.fetch, maxServerFailures: 2 }));
    const pathOf = ({ url }) => new URL(url).pathname.slice(1);
    let count = 0;
    function sent() {
      const paths = server.requests.slice(count).map(pathOf);
      count = server.requests.length;
      return paths.sort();
    }
    return { sent, requestTo: (path) => server.requests.find((request) => pathOf(request) === path) };
  }
  return { ...t, nameOf, namesOf, handleFiles, send };
}

/** @type {(title: string, body: Function) => void} */
function withFormat3(title, body) {
  const helpers = `await (${setUpFormat3})(h, await (${setUp})(h, pb, given))`;
  inPage(`${title} (37ee04b)`, `async (h, pb, given) => (${body})(h, ${helpers}, pb)`, {
    argument: { saved: savedIn(3), hours: 0 },
    skip: browserName === "webkit" && "the saved databases hold Blobs, which its store refuses under automation",
  });
}

withFormat3("messages and outcomes are listed as the released build listed them, also live", async (h, t, pb) => {
  for (const [view, queues] of Object.entries(t.listed)) {
    for (const [queue, rows] of Object.entries(queues)) {
      const live = pb.watch(t.broker, (views) => views[view](queue).toArray());
      h.afterwards(live.subscribe(() => {}));
      for (const today of [await t.broker[view](queue).toArray(), await h.until(() => live.getSnapshot())]) {
        h.equal(today.length, rows.length);
        for (const [index, row] of rows.entries()) {
          // Rows have more fields now. The tab that ran a request is gone, and a ready row's `lastError` is not stored.
          const fields = Object.keys(row).filter(
            (field) => field !== "running" && (field !== "lastError" || row.state !== "ready"),
          );
          const released = (from) => Object.fromEntries(fields.map((field) => [field, from[field]]));
          h.equal(released(today[index]), released(row), `${view} of ${queue}, ${row.key}`);
        }
      }
    }
  }
});

withFormat3("files and large bodies stay whole when they arrive, expire, fail and are retried", async (h, t) => {
  await t.relayOnce(t.broker);
  h.equal((await t.broker.pending("files", { key: "staged" }).first()).messageId, t.staged);
  h.equal(await t.nameOf((await t.broker.outcomes("files", { key: "done" }).first()).result), "result");
  await t.advanceTo(2);
  h.equal(await t.handleFiles(), ["delayed", "ready", "retrying"]);
  h.equal(await t.namesOf(await t.broker.failed({ failedQueue: "files" }).toArray()), ["expiring", "failed", "held"]);
  h.equal(await t.broker.retryNow("files"), 3);
  await t.broker.drain(
    "files",
    () => {
      throw new Error("broken");
    },
    { recoverability: { immediateRetries: 0, delayedRetries: 0 } },
  );
  h.equal(await t.broker.retryNow("files"), 3);
  h.equal(await t.handleFiles(), ["delayed dependent", "dependent", "expiring", "failed", "held", "staged"]);
  h.equal(await t.broker.pending("files").toArray(), []);
  const retained = await t.namesOf(await t.broker.select("files", { status: 0 }).toArray());
  h.equal(new Set(retained).size, 10);
});

withFormat3("a conversation's files arrive whole, and those in the archive can be read", async (h, t) => {
  h.equal(await t.namesOf((await t.broker.archive().toArray()).filter(({ body }) => body)), ["archived"]);
  await t.advanceTo(1);
  h.equal(await t.handleFiles("talk"), ["archived", "sent", "sent later", "timer"]);
});

withFormat3(
  "requests are sent once, whole and with their keys, and not before their server's pause ends",
  async (h, t) => {
    const written = Object.fromEntries(t.listed.pending.requests.map((row) => [row.key, row]));
    const down = [1, 2, 3, 4, 5].map((number) => `down-${number}`);
    const { sent, requestTo } = t.send(() => 200);
    await t.advanceTo(0.5, -1);
    h.equal(sent(), ["attempted", "broken", ...down, "forbidden", "running", "video"]);
    await t.advanceTo(0.75, -1);
    h.equal(sent(), ["behind-pause", "paused"]);
    await t.advanceTo(1);
    h.equal(sent(), ["behind-cancelled"]);
    await t.broker.retryNow("requests");
    await t.advanceTo(2);
    h.equal([sent(), await t.broker.pending("requests").toArray()], [["form", "refused"], []]);

    for (const [path, { messageId, headers }] of Object.entries(written)) {
      h.equal(requestTo(path).key, path === "refused" ? headers.HttpRetryKey : (t.sentKeys[path] ?? messageId), path);
    }
    const [video, form] = [requestTo("video"), requestTo("form")];
    h.equal([video.headers.get("Content-Type"), video.body === "video".padEnd(2 ** 20)], ["video/mp4", true]);
    const photo = (await new Response(form.body, { headers: form.headers }).formData()).get("photo");
    h.equal([photo.name, photo.type, await photo.text()], ["photo.png", "image/png", "pixels"]);
  },
);

withFormat3("a request's server failures and its hour of refusals go on counting", async (h, t) => {
  const stateOf = async (key) => (await t.broker.pending("requests", { key }).first()).state;
  await t.advanceTo(0.9);
  const { sent } = t.send(({ body }) => ({ broken: 500, forbidden: 403 })[body] ?? 200);
  await t.advanceTo(1, -1);
  h.equal([sent().filter((path) => path === "broken").length, await stateOf("broken")], [1, "failed"]);
  h.equal(await stateOf("forbidden"), "retrying");
  await t.advanceTo(1.1);
  h.equal(await stateOf("forbidden"), "failed");
});
