/** Starts nats-server and a slow relay for the lines of nats.mjs. */
import { text } from "node:stream/consumers";
import { slowRelay } from "../tests/js/support/slow-relay.mjs";

/** @type {{ server: { url: string, close(): Promise<void> }, relay: Awaited<ReturnType<typeof slowRelay>> } | undefined} */
let running;

/** @param {string} command @param {string} body @returns {Promise<object>} */
async function run(command, body) {
  if (command === "counts") return running.relay.counts();
  await running?.relay.close();
  await running?.server.close();
  running = undefined;
  if (command === "stop") return {};
  // The import fails without nats-server, which the other lines do not need.
  const { startNats } = await import("../tests/js/support/nats.mjs");
  const server = await startNats();
  running = { server, relay: await slowRelay(server.url, JSON.parse(body)) };
  return { fast: server.url, slow: running.relay.url };
}

/** @param {import("node:http").IncomingMessage} request @param {import("node:http").ServerResponse} response @returns {boolean} whether it answers */
export function handleNats(request, response) {
  const [, prefix, command] = request.url.split("/");
  if (prefix !== "bench-nats") return false;
  text(request)
    .then((body) => run(command, body))
    .then(
      (answer) => response.end(JSON.stringify(answer)),
      (error) => response.writeHead(500).end(error.message),
    );
  return true;
}
