// The application that every tab and the service worker run. Each job leaves messages that carry its id; ledger.mjs says where they belong.
const { SystemMessage, UnrecoverableError, httpTransport, init, openBroker } = PocketBroker;

const QUEUES = { work: {}, kitchen: {}, counter: { retention: true }, quick: { retention: true }, unread: {}, done: {} };
const HANDLED = ["work", "kitchen", "counter", "quick"];
const YEAR = 365 * 86_400_000;
/** Large enough to be stored apart from its row, by the broker and by the browser. */
const PADDING = "0123456789".repeat(8_000);

let broker;
let application;
let relay;
let handled = 0;
/** Runs when a call follows another without a storage transaction in between, so its message was taken ahead. */
let onAhead = () => {};
const nextAhead = () => new Promise((resolve) => { onAhead = resolve; });
let followsCall = false;
const { transaction } = IDBDatabase.prototype;
IDBDatabase.prototype.transaction = function (...given) {
  followsCall = false;
  return transaction.apply(this, given);
};
/** What `begin` is at, for the report about a context that hangs. */
let stage = "not begun";
const ping = () => stage;

const dialog = (on, from, to, reuse) => on.beginDialog({ from, to, reuse });
const parts = (body) => [1, 2].map((part) => ({ ...body, part }));
const soon = () => Math.ceil(Math.random() * 1_500);

const order = (body) => broker.transaction(async (tx) => {
  await tx.sendMany(await dialog(tx, "counter", "kitchen"), parts(body).map((part) => ({ body: part })));
});

/** At most one commit of each job stores messages, so a job happens completely or not at all. */
const JOBS = {
  send: async (body) => broker.send(await dialog(broker, "unread", "work", body.by), "DEFAULT", body),
  enqueue: (body) => broker.enqueueMany("work", parts(body), { key: body.by }),
  burst: (body) => broker.transaction(async (tx) => {
    for (let part = 100; part < 300; part += 1) await tx.enqueue("quick", { ...body, part }, { key: `${body.id}.${part}` });
  }),
  large: (body) => broker.enqueue("work", { ...body, padding: PADDING }, { key: body.by }),
  unread: (body) => broker.enqueue("unread", body),
  poison: (body) => broker.enqueue("work", body, { key: body.by }),
  delay: (body, due = Date.now() + soon()) => broker.enqueue("work", { ...body, due }, { deliverAt: due }),
  postpone: (body) => broker.enqueue("work", body, { delay: YEAR }),
  timer: (body, delay = soon()) => broker.transaction(async (tx) => {
    await tx.beginConversationTimer(await dialog(tx, "work", "unread"), delay, { body: { ...body, due: Date.now() + delay } });
  }),
  transmit: async (body) => broker.send(await dialog(broker, "work", "Server", body.by), "DEFAULT", body),
  unrouted: async (body) => broker.send(await dialog(broker, "unread", "Nowhere", "shared"), "DEFAULT", body),
  retain: order,
  archive: order,
  stage: (body) => application.change(parts(body), { aborts: false }),
  abort: (body) => application.change(parts(body), { aborts: true }),
};

const HANDLERS = {
  work: {
    async DEFAULT({ body: { padding, ...body } }, tx) {
      if (body.kind === "poison") throw new UnrecoverableError("poison");
      await tx.enqueue("done", { ...body, at: Date.now(), isDamaged: body.kind === "large" && padding !== PADDING });
      handled += 1;
    },
    async [SystemMessage.DialogTimer](message, tx) {
      await tx.enqueue("done", { ...message.body.body, at: Date.now() });
      await tx.endConversation(message, { cleanup: true });
    },
  },
  kitchen: {
    async DEFAULT(message, tx) {
      // The reply is numbered by the group's state, so the audit sees state that was lost or committed alone.
      const part = (await tx.getGroupState(message) ?? 0) + 1;
      await tx.setGroupState(message, part);
      await tx.send(message, "DEFAULT", { ...message.body, part });
      handled += 1;
    },
  },
  quick() {
    if (followsCall) onAhead();
    followsCall = true;
  },
  counter: {
    async DEFAULT(message, tx) {
      if (message.body.kind === "archive" && message.body.part === 2) await tx.endConversation(message, { archive: true });
      handled += 1;
    },
  },
};

async function begin(name) {
  stage = "loading the wasm";
  const load = () => init("/pkg/wasm/pocket_broker_bg.wasm");
  // After a kill, Firefox may never answer a fetch. `init` then gives up, and an application tries again.
  await load().catch((error) => (error.details?.reason === "stalled" ? load() : Promise.reject(error)));
  stage = "opening";
  broker = await openBroker(name);
  stage = "defining";
  await broker.define({ queues: QUEUES });
  stage = "at work";
  for (const type of ["close", "queue-disabled", "message-dropped"]) {
    broker.addEventListener(type, ({ detail }) => problems.push(`${type}: ${JSON.stringify(detail)}`));
  }
  // The broker repairs what it cannot read, which would hide the damage from the audit.
  broker.addEventListener("critical-error", ({ detail: { error } }) => {
    if (!["StorageLost", "StorageUnavailable"].includes(error.code)) problems.push(`critical-error: ${describe(error)}`);
  });
  await broker.route({ service: "Server", transport: httpTransport({ url: "/messages" }) });
  const activations = HANDLED.map((queue) => broker.activate(queue, HANDLERS[queue], { maxReaders: queue === "quick" ? 1 : 2, top: 4, recoverability: { finally: "error-queue" } }));
  for (const { done } of activations) done.catch((error) => problems.push(`an activation ended: ${describe(error)}`));
  application = new ApplicationDatabase(`${name}-application`);
  relay = broker.relay(application.source);
  relay.done.catch((error) => problems.push(`the relay ended: ${describe(error)}`));
  return broker.instanceId;
}

/** Whether this context's relay completes a pass. A failure also raises `critical-error`, which is checked above. */
const relayAll = () => relay.idle().then(() => true, () => false);

const waiting = async () => (await broker.queues()).filter(({ name }) => HANDLED.includes(name)).reduce((sum, { ready }) => sum + ready, 0);

async function perform(body) {
  try {
    // Sending is cheaper than handling, so the backlog would grow without a limit.
    while (await waiting() > 40) await new Promise((resolve) => { setTimeout(resolve, 50); });
    await JOBS[body.kind](body);
    return { outcome: "accepted", handled };
  } catch (error) {
    const isUnknown = error.code === "StorageLost" && error.details.outcome === "unknown";
    return { outcome: isUnknown ? "unknown" : "rejected", error: describe(error), needsReload: error.details?.needsReload, handled };
  }
}
