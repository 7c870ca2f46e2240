/** The setup that docs/nats.md shows, against a real server. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { launch } from "../support/browsers.mjs";
import { runExample } from "../support/example.mjs";
import { olderThan, PROGRAM, startNats, WEBSOCKET_ERRORS } from "../support/nats.mjs";
import { ROOT } from "../support/paths.mjs";

const run = promisify(execFile);

test("two brokers converse over the documented route and streams", async (context) => {
  const server = await startNats();
  context.after(() => server.close());
  const browser = await launch(process.env.BROWSER || "chromium");
  context.after(() => browser.close());
  const printed = await runExample(browser, `
    import { wsconnect } from "@nats-io/nats-core";
    import { openBroker } from "pocket-broker";
    import { routeOverNats } from "./nats-route.js";
    import { createStreams } from "./nats-streams.js";

    await createStreams(await wsconnect({ servers: "${server.url}" }), 1);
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

test("the server accepts the documented configuration", async (context) => {
  const cwd = await mkdtemp(join(tmpdir(), "pocket-broker-nats-"));
  context.after(() => rm(cwd, { recursive: true }));
  await run("openssl", "req -x509 -newkey rsa:2048 -nodes -subj /CN=test -keyout key.pem -out cert.pem".split(" "), { cwd });
  const sample = await readFile(join(ROOT, "tests/js/fixtures/nats-server.conf"), "utf8");
  const syncLine = /^ *sync_interval: always # on nats-server 2\.9, delete this line\n/m;
  assert.match(sample, syncLine);
  await writeFile(join(cwd, "nats.conf"), olderThan("2.10.0") ? sample.replace(syncLine, "") : sample);
  const { stderr } = await run(PROGRAM, ["-t", "-c", "nats.conf"], { cwd });
  assert.match(stderr, /is valid/);
});
