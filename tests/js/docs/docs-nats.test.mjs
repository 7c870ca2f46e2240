/** The route that docs/remote.md shows and the streams of examples/nats, against a real server. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { launch } from "../support/browsers.mjs";
import { runExample } from "../support/example.mjs";
import { startNats, WEBSOCKET_ERRORS } from "../support/nats.mjs";

test("two brokers converse over the documented route and streams", async (context) => {
  const server = await startNats();
  context.after(() => server.close());
  const browser = await launch(process.env.BROWSER || "chromium");
  context.after(() => browser.close());
  const printed = await runExample(browser, `
    import { jetstreamManager } from "@nats-io/jetstream";
    import { wsconnect } from "@nats-io/nats-core";
    import { openBroker } from "pocket-broker";
    import { routeOverNats } from "./nats-route.js";
    import { streamSettings } from "../../../examples/nats/server/streams.js";

    const { streams } = await jetstreamManager(await wsconnect({ servers: "${server.url}" }));
    for (const settings of streamSettings(1)) await streams.add(settings);
    const open = async (service) => {
      const definitions = { queues: { inbox: {} }, services: { [service]: { queue: "inbox", contracts: ["DEFAULT"] } } };
      const broker = await openBroker(crypto.randomUUID(), { definitions });
      await routeOverNats(broker, "${server.url}", "secret");
      return broker;
    };
    const [counter, kitchen] = [await open("Counter"), await open("Kitchen")];
    kitchen.activate("inbox", { DEFAULT: (order, tx) => tx.send(order, "DEFAULT", "hot " + order.body) });
    console.log((await counter.request({ from: "Counter", to: "Kitchen" }, "DEFAULT", "soup")).body);
  `, 1, WEBSOCKET_ERRORS);
  assert.deepEqual(printed, ["hot soup"]);
});
