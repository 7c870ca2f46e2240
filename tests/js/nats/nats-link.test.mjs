/** The NATS transport on a phone's link: slow, dropped, or cut without a word. The bench has the times. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { allowErrors, newPage, scripts } from "../fixtures/harness.mjs";
import { natsClient, startNats, WEBSOCKET_ERRORS } from "../support/nats.mjs";
import { slowRelay } from "../support/slow-relay.mjs";

let server;

allowErrors(...WEBSOCKET_ERRORS);

before(
  async () => {
    scripts.set("/nats-client.js", await natsClient());
    server = await startNats();
  },
  { timeout: 120_000 },
);

after(() => server?.close());

/** A test with a page and a relay. In the page, `h.state.device(service, "slow" | "fast")` opens a broker. */
function onLink(title, link, body) {
  test(title, { timeout: 120_000 }, async (context) => {
    const relay = await slowRelay(server.url, link);
    const page = await newPage();
    context.after(() => page.close().finally(() => relay.close()));
    await page.step(
      async (h, _, urls) => {
        const n = await import("/fixtures/nats.mjs");
        const names = n.freshNames();
        h.state.device = (service, url) => n.device(h, service, urls[url], names);
        h.state.send = async ({ broker }, to, count, bytes) => {
          const dialog = await broker.beginDialog({ from: "Counter", to });
          await dialog.sendMany(Array(count).fill({ messageType: "DEFAULT", body: "x".repeat(bytes) }));
        };
        h.state.count = async ({ inbox }) => (await inbox()).length;
        // The transport's watchdog is the only interval of 5 s. It runs when the test says so.
        const ticks = [];
        h.patch(
          globalThis,
          "setInterval",
          (original) => (work, ms) => (ms === 5_000 ? -ticks.push(work) : original(work, ms)),
        );
        h.state.tick = () => ticks[0]();
      },
      { slow: relay.url, fast: server.url },
    );
    await body(page, relay);
    await page.cleanUp();
  });
}

for (const [conversations, each] of [
  [1, 24],
  [24, 1],
]) {
  onLink(
    `an upload of 15 s in ${conversations} conversations is sent once, and a small message overtakes it`,
    { up: 80_000 },
    async (page, relay) => {
      await page.step(
        async (h, _, { conversations, each }) => {
          const { device, send, count } = h.state;
          const [customer, kitchen] = [await device("Counter", "slow"), await device("Kitchen", "fast")];
          const failures = h.collect(customer.broker, "transmission-failed");
          for (let at = 0; at < conversations; at += 1) await send(customer, "Kitchen", each, 50_000);
          await h.until(async () => (await count(kitchen)) >= 2, "a beginning");
          await send(customer, "Kitchen", 1, 10);
          await h.until(
            async () => (await kitchen.inbox()).some(({ body }) => body.length === 10),
            "the small message",
          );
          h.ok((await count(kitchen)) < 12, "most of the backlog is still to come");
          await h.until(customer.isDrained, "the backlog", 60_000);
          h.equal([await count(kitchen), failures, customer.errors], [25, [], []]);
        },
        { conversations, each },
      );
      assert.ok(relay.counts().up <= 1.2 * 24 * 50_000, `${relay.counts().up} bytes were sent`);
    },
  );
}

onLink(
  "a download of 15 s comes once, and a small message of another queue overtakes it",
  { down: 800_000 },
  async (page, relay) => {
    await page.step(async (h) => {
      const { device, send, count } = h.state;
      const customer = await device("Counter", "fast");
      await send(customer, "Kitchen", 60, 200_000);
      await customer.broker.transmit();
      const kitchen = await device("Kitchen", "slow");
      await h.until(async () => (await count(kitchen)) >= 2, "a beginning");
      const dialog = await customer.broker.beginDialog({
        from: "Counter",
        to: "Kitchen",
        toBroker: kitchen.broker.instanceId,
      });
      await dialog.send("DEFAULT", "small");
      await h.until(async () => (await kitchen.broker.conversations().toArray()).length === 2, "the small message");
      h.ok((await kitchen.broker.count("inbox")) < 40, "much of the backlog is still to come");
      await h.until(customer.isDrained, "the backlog", 60_000);
      h.equal([await kitchen.broker.count("inbox"), kitchen.errors], [61, []]);
    });
    const { down, opened } = relay.counts();
    assert.ok(down <= 1.2 * 60 * 200_000, `${down} bytes have come`);
    assert.equal(opened, 1, "the server has not dropped the connection");
  },
);

onLink("what the server has accepted is not sent again after a reconnect", {}, async (page, relay) => {
  await page.step(async (h) => {
    const customer = await h.state.device("Counter", "slow");
    await h.state.send(customer, "Kitchen", 10, 100_000);
    await customer.broker.transmit();
    h.state.customer = customer;
    h.state.reconnected = (async () => {
      for await (const { type } of customer.connection.status()) if (type === "reconnect") return;
    })();
  });
  relay.drop();
  await page.step(async (h) => {
    await h.state.reconnected;
    await h.state.customer.broker.transmit();
  });
  assert.ok(relay.counts().up <= 1.2 * 1_000_000, `${relay.counts().up} bytes were sent`);
});

onLink(
  "a silent cut ends within a minute each time, although the socket still holds an upload",
  {},
  async (page, relay) => {
    await page.step(async (h) => {
      const { device, send, tick } = h.state;
      const [customer, kitchen] = [await device("Counter", "slow"), await device("Kitchen", "fast")];
      await send(customer, "Kitchen", 1, 10);
      await h.until(customer.isDrained, "a first message");
      for (let seconds = 0; seconds < 300; seconds += 5) {
        tick();
        await customer.connection.flush();
      }
      h.equal(customer.errors, [], "a link that is only idle stays");
      Object.assign(h.state, { customer, kitchen });
    });
    for (const arrived of [2, 3, 4, 5]) {
      relay.cut();
      await page.step(async (h, _, arrived) => {
        const { customer, kitchen, send, count, tick } = h.state;
        const { connection, errors } = customer;
        const { outMsgs } = connection.stats();
        await send(customer, "Kitchen", 1, 100_000);
        await h.until(
          () => connection.stats().outBytes > 100_000 && connection.stats().outMsgs > outMsgs,
          "the upload",
        );
        // More than the operating system takes.
        for (let megabytes = 0; megabytes < 20; megabytes += 1) connection.publish("filler", new Uint8Array(1_000_000));
        errors.length = 0;
        for (let seconds = 0; seconds < 40 && errors.length === 0; seconds += 5) tick();
        h.match(errors[0], /Nothing has come from the NATS server/);
        await h.until(async () => (await count(kitchen)) === arrived, "the message, over a new connection");
      }, arrived);
    }
    assert.equal(relay.counts().opened, 5);
  },
);

onLink("the limit for silence grows while a large message does not get through", {}, async (page, relay) => {
  await page.step(async (h) => {
    const { device, send } = h.state;
    const [customer, kitchen] = [await device("Counter", "slow"), await device("Kitchen", "fast")];
    await send(customer, "Kitchen", 1, 10);
    await h.until(customer.isDrained, "a first message");
    // The server's answer to a large message never comes, as if the message took too long.
    h.state.uploads = 0;
    h.patch(
      customer.connection,
      "request",
      (original) =>
        function (subject, payload, options) {
          if (!(payload?.length > 100_000)) return original.call(this, subject, payload, options);
          h.state.uploads += 1;
          return new Promise(() => {});
        },
    );
    await send(customer, "Kitchen", 1, 100_000);
    Object.assign(h.state, { customer, kitchen });
  });
  const silences = [];
  for (const uploads of [1, 2, 3]) {
    await page.step((h, _, uploads) => h.until(() => h.state.uploads === uploads, "an attempt"), uploads);
    relay.cut();
    silences.push(
      await page.step(async (h) => {
        const { errors } = h.state.customer;
        errors.length = 0;
        let seconds = 0;
        for (; errors.length === 0; seconds += 5) h.state.tick();
        return seconds;
      }),
    );
  }
  assert.ok(silences[0] <= 35 && silences[1] > 45 && silences[2] > 80, `it waited ${silences} s`);
});

onLink(
  "a message that has come is not downloaded again because the link drops before its claim",
  {},
  async (page, relay) => {
    await page.step(async (h) => {
      const { device, send } = h.state;
      const [customer, kitchen] = [await device("Counter", "fast"), await device("Kitchen", "slow")];
      const claiming = new Promise((resolve) => {
        const restore = h.patch(
          kitchen.connection,
          "request",
          (original) =>
            function (subject, ...more) {
              if (!subject.includes(".claim.")) return original.call(this, subject, ...more);
              restore();
              resolve();
              return new Promise(() => {});
            },
        );
      });
      await send(customer, "Kitchen", 1, 500_000);
      await claiming;
      Object.assign(h.state, { customer, kitchen });
    });
    relay.drop();
    await page.step(async (h) => {
      await h.until(h.state.customer.isDrained, "the acknowledgement");
      h.equal(h.state.kitchen.errors, []);
    });
    assert.ok(relay.counts().down <= 1.2 * 500_000, `${relay.counts().down} bytes have come`);
  },
);

onLink(
  "a message whose answer is lost with the link does not bring the next resend forward",
  {},
  async (page, relay) => {
    await page.step(async (h, _, url) => {
      const n = await import("/fixtures/nats.mjs");
      const connection = await n.connect(url);
      const customer = new n.Peer(connection, n.freshNames()).listen();
      await customer.send(customer.first("Kitchen"));
      const order = customer.first("Kitchen");
      await new Promise((stored) => {
        const restore = h.patch(connection, "request", (original) => async (subject, ...more) => {
          const answer = await original.call(connection, subject, ...more);
          if (!subject.includes(".any.")) return answer;
          restore();
          stored();
          return new Promise(() => {});
        });
        Object.assign(h.state, { customer, order, sending: customer.send(order) });
      });
    }, relay.url);
    relay.drop();
    await page.step(async (h) => {
      const { customer, order, sending } = h.state;
      h.equal((await sending)[0].status, "retry");
      const { retryAfter } = await h.until(async () =>
        (await customer.send(order)).find(({ status }) => status === "accepted"),
      );
      h.equal(retryAfter, 6 * 3_600_000);
    });
  },
);
