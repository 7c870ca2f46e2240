// A delayed message outlives the database of the broker that enqueued it.
import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { openBroker } from "pocket-broker";
import { httpStore } from "./http-store.mjs";
import { serveDelayedMessages } from "./server.mjs";

using folder = mkdtempDisposableSync(join(tmpdir(), "http-store-"));
const server = await serveDelayedMessages({ file: join(folder.path, "messages.jsonl"), origin: "*" });

/** Each of these brokers starts with an empty database, which is gone once it closes. */
const open = () =>
  openBroker("shop", {
    storage: "memory",
    definitions: { queues: { mail: {} } },
    delayedDelivery: { store: httpStore(server.url) },
  });

const first = await open();
await first.enqueue("mail", "Your soup is ready.", { delay: 2_000 });
await first.poll(); // waits until the server has the message
await first.close();
console.log("The first broker has enqueued a delayed message, and its database is gone.");

const second = await open();
const [mail] = await second.receive("mail", { timeout: 30_000 });
console.log(`The second broker has received: ${mail.body}`);
await second.close();
await server.close();
