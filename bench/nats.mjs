/** Lines of the NATS transport: a backlog crosses a slow link, against what its bodies alone would need. */
import { withBroker } from "./lines.mjs";
import { check, once } from "./measure.mjs";

const ROUND_TRIP = 150;
/** `rate` is in bytes per second. An upload is one conversation, and a download has one for each message. */
const BACKLOGS = {
  up: { name: "upload", conversations: 1, each: 40, bytes: 100_000, rate: 64_000 },
  down: { name: "download", conversations: 100, each: 1, bytes: 200_000, rate: 250_000 },
};
const SMALL_LIMIT = 5_000;

/** @param {string} name @param {object} [body] @returns {Promise<any>} */
async function command(name, body) {
  const response = await fetch(`/bench-nats/${name}`, { method: "POST", body: JSON.stringify(body) });
  if (!response.ok) throw new Error(await response.text());
  return response.json();
}

/** @param {string} service @returns {object} */
const serving = (service) => ({
  definitions: { queues: { inbox: {} }, services: { [service]: { queue: "inbox", contracts: ["DEFAULT"] } } },
});

/** @param {"up" | "down"} direction @returns {Promise<{ ms: number, bytes: number, smallMs: number }>} */
async function cross(direction, customer, kitchen) {
  const { natsTransport, wsconnect } = await import("./peers/nats.js");
  const { conversations, each, bytes, rate } = BACKLOGS[direction];
  const { slow, fast } = await command("start", { [direction]: rate, roundTrip: ROUND_TRIP });
  const connections = [];
  const route = async (broker, servers) => {
    const connection = await wsconnect({ servers, maxReconnectAttempts: -1 });
    connections.push(connection);
    await broker.route({ service: "*", transport: natsTransport({ connection, stream: "BENCH" }) });
  };
  const send = async (count, body, toBroker) => {
    const dialog = await customer.beginDialog({ from: "Counter", to: "Kitchen", toBroker });
    await dialog.sendMany(Array(count).fill({ messageType: "DEFAULT", body }));
  };
  try {
    for (let count = 0; count < conversations; count += 1) await send(each, "x".repeat(bytes));
    if (direction === "up") {
      await route(kitchen, fast);
    } else {
      await route(customer, fast);
      await customer.transmit();
    }
    const began = performance.now();
    await route(direction === "up" ? customer : kitchen, slow);
    let smallSent;
    let smallMs;
    for (let left = conversations * each + 1; left > 0; left -= 1) {
      const [message] = await kitchen.receive("inbox", { top: 1, timeout: 120_000 });
      check(message !== undefined, true, "that a message has come");
      if (message.body === "small") smallMs = performance.now() - smallSent;
      if (left !== (conversations * each) / 2) continue;
      smallSent = performance.now();
      // The server delivers each queue in order, so in a download it can only overtake from the kitchen's own queue.
      await send(1, "small", direction === "down" ? kitchen.instanceId : undefined);
    }
    return { ms: performance.now() - began, bytes: (await command("counts"))[direction], smallMs };
  } finally {
    await Promise.all([customer.close(), kitchen.close()]);
    await Promise.all(connections.map((connection) => connection.close()));
    await command("stop");
  }
}

/** @param {"up" | "down"} direction @returns {object[]} three lines that share one run */
function linesOf(direction) {
  const { name, conversations, each, bytes, rate } = BACKLOGS[direction];
  const needed = conversations * each * bytes;
  const backlog = `${conversations * each} messages of ${bytes / 1_000} kB over NATS, ${name} at ${rate / 1_000} kB/s`;
  let result;
  const measure = () => {
    result ??= withBroker(
      (customer) => withBroker((kitchen) => cross(direction, customer, kitchen), serving("Kitchen")),
      serving("Counter"),
    );
    return result;
  };
  const shared = {
    release() {
      result = undefined;
    },
  };
  return [
    {
      id: `nats-${name}`,
      title: `the time of ${backlog}`,
      against: "the time that their bodies need",
      goal: 1 / 1.5,
      floor: 1 / 1.5,
      shared,
      run: async () => once((1_000 * needed) / rate, (await measure()).ms),
    },
    {
      id: `nats-${name}-bytes`,
      title: `the kB on the link for ${backlog}`,
      against: "the kB of their bodies",
      goal: 1 / 1.2,
      floor: 1 / 1.2,
      shared,
      run: async () => once(needed / 1_000, (await measure()).bytes / 1_000),
    },
    {
      id: `nats-${name}-small`,
      title: `a small message of another conversation, amid ${backlog}`,
      against: `a limit of ${SMALL_LIMIT} ms`,
      goal: 1,
      floor: 1,
      shared,
      run: async () => once(SMALL_LIMIT, (await measure()).smallMs),
    },
  ];
}

export const LINES = [...linesOf("up"), ...linesOf("down")];
