/** Lines of transmission: messages leave about as fast as a loop over fetch could send them. */
import { httpTransport } from "pocket-broker/http";
import { withDurability } from "./libraries.mjs";
import { body, dialog, messages, withBroker } from "./lines.mjs";
import { check, interleave } from "./measure.mjs";
import { Queue } from "./peers/workbox.js";

/** What the bench's server answers with 200, whatever it is. */
const ACCEPT = new URL("/bench-accept", globalThis.location?.href ?? "http://localhost/").href;
const CONVERSATIONS = 4;

/** Resolves when so many messages more have been acknowledged. */
function transmitted(broker, count) {
  return new Promise((resolve) => {
    let left = count;
    const hear = () => {
      left -= 1;
      if (left > 0) return;
      broker.removeEventListener("message-transmitted", hear);
      resolve();
    };
    broker.addEventListener("message-transmitted", hear);
  });
}

/** Our side: so many messages wait in each conversation, and leave when a route is given. */
function overHttp(broker, conversations, each) {
  let route;
  return {
    before: async () => { for (const conversation of conversations) await conversation.sendMany(messages(each)); },
    work: async () => {
      const all = transmitted(broker, conversations.length * each);
      route = await broker.route({ service: "Far", transport: httpTransport({ url: ACCEPT }) });
      await all;
    },
    after: async () => {
      await route.remove();
      check((await broker.stats()).transmissionQueued, 0, "what is left");
    },
  };
}

/** What the transport would send. */
function post({ conversationId }, n) {
  const headers = { "content-type": "application/json", "Idempotency-Key": `${conversationId}/i/${n}`, "X-Message-Type": "DEFAULT", "X-Conversation-Id": conversationId };
  return { method: "POST", headers, body: JSON.stringify(body(n)) };
}

export const LINES = [
  {
    id: "http",
    title: "messages over HTTP, 4 conversations",
    against: "4 loops of fetch, nothing stored",
    goal: 0.8,
    floor: 0.55,
    run: ({ rounds, quick }, tell) => withBroker(async (broker) => {
      const each = quick ? 25 : 50;
      const conversations = await Promise.all(Array.from({ length: CONVERSATIONS }, () => dialog(broker, "Far")));
      const loop = async (conversation) => {
        for (let n = 0; n < each; n += 1) check((await fetch(ACCEPT, post(conversation, n))).status, 200, "the status of an answer");
      };
      const bare = { work: () => Promise.all(conversations.map(loop)) };
      return interleave({ rounds, operations: CONVERSATIONS * each, bare, ours: overHttp(broker, conversations, each) }, tell);
    }),
  },
  {
    id: "workbox",
    title: "messages over HTTP, one conversation",
    against: "workbox-background-sync replaying the same requests",
    goal: 1,
    floor: 0.8,
    run: ({ rounds }, tell) => withBroker(async (broker) => {
      const operations = 50;
      const conversation = await dialog(broker, "Far");
      // Workbox looks for a service worker's registration. Both sides run in the page, as in a browser without Background Sync.
      globalThis.registration ??= {};
      const queue = new Queue(broker.name, { onSync() {} });
      const bare = {
        before: async () => {
          for (let n = 0; n < operations; n += 1) await queue.pushRequest({ request: new Request(ACCEPT, post(conversation, n)) });
          check(await queue.size(), operations, "requests that wait");
        },
        work: () => queue.replayRequests(),
        after: async () => check(await queue.size(), 0, "what is left"),
      };
      // Relaxed, as Workbox is by itself.
      return withDurability("relaxed", () => interleave({ rounds, operations, bare, ours: overHttp(broker, [conversation], operations) }, tell));
    }),
  },
];
