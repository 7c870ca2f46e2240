/** The NATS transport with streams that are missing or somebody else's, on the oldest and the newest client. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { allowErrors, inFreshPage, scripts } from "../fixtures/harness.mjs";
import { CORES, natsClient, startNats, WEBSOCKET_ERRORS } from "../support/nats.mjs";
import { ROOT } from "../support/paths.mjs";

let server;

allowErrors(...WEBSOCKET_ERRORS);

before(
  async () => {
    server = await startNats();
    scripts.set("/nats-url.js", `export default ${JSON.stringify(server.url)};`);
  },
  { timeout: 120_000 },
);

after(() => server?.close());

test("the oldest client of the tests is the oldest that the package allows", () => {
  const manifest = (folder) => JSON.parse(readFileSync(join(folder, "package.json"), "utf8"));
  for (const name of ["@nats-io/nats-core", "@nats-io/jetstream"])
    assert.equal(
      `^${manifest(join(ROOT, CORES.oldest, "node_modules", name)).version}`,
      manifest(ROOT).peerDependencies[name],
    );
});

for (const [age, core] of Object.entries(CORES)) {
  describe(`with the ${age} nats-core`, () => {
    before(async () => scripts.set("/nats-client.js", await natsClient(core)));

    inFreshPage("a message and a claim make the stream that each of them misses", async (h) => {
      const n = await import("/fixtures/nats.mjs");
      const { names, connection } = await n.server();
      const customer = new n.Peer(connection, names);
      const order = customer.first("Kitchen");
      h.equal(await customer.send(order), [{ status: "accepted", retryAfter: 6 * 3_600_000 }]);
      await (await n.manager(connection)).streams.delete(`${names.stream}-claims`);
      const shop = new n.Peer(connection, names).listen("Kitchen");
      customer.listen();
      await h.until(() => customer.acknowledgements.length === 1, "the acknowledgement");
      h.equal([shop.messages, shop.errors, customer.errors], [[order], [], []]);
    });

    inFreshPage("a message is accepted while another client creates the stream", async (h) => {
      const n = await import("/fixtures/nats.mjs");
      const { names, connection } = await n.server();
      const error = { code: 400, err_code: 10065, description: "subjects overlap with an existing stream" };
      const overlap = { data: new TextEncoder().encode(JSON.stringify({ error })) };
      let publications = 0;
      const request = async (subject, ...more) => {
        // The first has no stream yet, and the second has one that does not listen yet.
        if (subject.startsWith(`${names.subjectPrefix}.any.`) && ++publications <= 2)
          return connection.request("nobody", ...more);
        const answer = await connection.request(subject, ...more);
        return subject.includes("STREAM.CREATE") ? overlap : answer;
      };
      const customer = new n.Peer(Object.create(connection, { request: { value: request } }), names);
      const [{ status, reason }] = await customer.send(customer.first("Kitchen"));
      h.equal([status, reason, publications], ["accepted", undefined, 3]);
    });

    inFreshPage("a message for a stream that lacks its subject waits, and names subjectPrefix", async (h) => {
      const n = await import("/fixtures/nats.mjs");
      const { names, connection } = await n.server();
      await n.limitedStream(connection, { ...n.freshNames(), stream: names.stream }, {});
      const customer = new n.Peer(connection, names);
      const [{ status, reason }] = await customer.send(customer.first("Kitchen"));
      h.equal(status, "retry");
      h.match(reason, /no stream takes the message.*subjectPrefix/);
    });
  });
}

describe("beside another application", () => {
  before(async () => scripts.set("/nats-client.js", await natsClient()));

  inFreshPage("a consumer with another filter is refused by name, and its messages are left alone", async (h) => {
    const n = await import("/fixtures/nats.mjs");
    const { names, connection } = await n.server();
    const others = { ...n.freshNames(), stream: names.stream };
    const subjects = [names, others].flatMap(({ subjectPrefix }) => [
      `${subjectPrefix}.any.*.*`,
      `${subjectPrefix}.to.>`,
    ]);
    await n.limitedStream(connection, names, { subjects });
    const { consumers } = await n.manager(connection);
    const queue = `svc-${n.token("Kitchen")}`;
    const shop = new n.Peer(connection, names).listen("Kitchen");
    await h.until(() => consumers.info(names.stream, queue).catch(() => false), "the first application's consumer");
    shop.stop();
    await h.until(() => shop.ends.length === 1, "its end");
    const customer = new n.Peer(connection, names);
    const order = customer.first("Kitchen");
    await customer.send(order);

    const second = new n.Peer(connection, others).listen("Kitchen");
    await h.until(() => second.errors.length > 0, "a refusal");
    for (const part of [queue, `${names.subjectPrefix}.any.`, `${others.subjectPrefix}.any.`, "subjectPrefix"])
      h.ok(second.errors[0].includes(part), `${part} in: ${second.errors[0]}`);
    h.equal((await consumers.info(names.stream, queue)).delivered.consumer_seq, 0);
    shop.listen("Kitchen");
    await h.until(() => shop.messages.length === 1, "the order");
    h.equal([shop.messages, second.got], [[order], []]);
  });

  inFreshPage("a message whose subject another stream captures waits, and says why", async (h) => {
    const n = await import("/fixtures/nats.mjs");
    const { names, connection } = await n.server();
    const { streams } = await n.manager(connection);
    const { stream: name } = n.freshNames();
    await streams.add({ name, subjects: [`${names.subjectPrefix}.>`] });
    const customer = new n.Peer(connection, names);
    const order = customer.first("Kitchen");
    const [{ status, reason }] = await customer.send(order);
    h.equal([status, (await streams.info(name)).state.messages], ["retry", 0]);
    h.match(reason, new RegExp(`${names.subjectPrefix}\\.any\\..* belongs to another stream than ${names.stream}`));
    await streams.delete(name);
    h.equal((await customer.send(order))[0].status, "accepted");
  });

  inFreshPage("a claim whose subject another stream captures wins no conversation", async (h) => {
    const n = await import("/fixtures/nats.mjs");
    const { names, connection } = await n.server();
    await n.limitedStream(connection, names, {});
    const { streams } = await n.manager(connection);
    await streams.add({ name: n.freshNames().stream, subjects: [`${names.subjectPrefix}.claim.*`] });
    const customer = new n.Peer(connection, names);
    await customer.send(customer.first("Kitchen"));
    const shop = new n.Peer(connection, names).listen("Kitchen");
    await h.until(() => shop.errors.length + shop.got.length > 0, "a report");
    h.equal(shop.got, []);
    h.match(shop.errors[0], new RegExp(`belongs to another stream than ${names.stream}-claims`));
  });

  inFreshPage("the header with the longest name of a stream fits beside the largest message", async (h) => {
    const n = await import("/fixtures/nats.mjs");
    const { names, connection } = await n.server();
    const customer = new n.Peer(connection, { ...names, stream: names.stream.padEnd(200, "x") });
    const order = customer.first("Kitchen", { body: "" });
    order.body = "x".repeat(connection.info.max_payload - JSON.stringify(order).length);
    let result;
    do {
      order.body = order.body.slice(16);
      [result] = await customer.send(order);
    } while (result.status === "refused");
    h.equal([result.status, result.reason], ["accepted", undefined]);
  });
});
