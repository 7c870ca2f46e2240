// What the user does. Each action notes in the ledger what it may have changed.
import { checkFlush, checkResult } from "./checks/calls.mjs";
import { during, noteStored, Write } from "./ledger.mjs";
import { atSomeStep } from "./steps.mjs";

/** @import { App } from "./app.mjs" */
/** @import { FetchWorld } from "./world.mjs" */

/** With these details, the network may still deliver the request. */
const ABORTED = Object.assign(new Error("The user has left."), {
  name: "AbortError",
  details: { reason: "cancelled" },
});

/** @type {(world: FetchWorld, app: App, signal?: AbortSignal) => Promise<void>} */
export const save = async (world, app, signal) => {
  const { chance, clock, changes, settings } = world;
  const { tab, offline } = app;
  const [name, key, bytes] = [`r${changes.length + 1}`, chance.pick(settings.keys), chance.pick(settings.sizes)];
  const [url, method, body] = [`https://app.test/${name}`, "POST", name.padEnd(bytes)];
  const write = new Write({ name, url, method, bytes, body, tab, madeAt: clock.now, options: { key } });
  changes.push(write);
  for (const note of world.openCalls) note(write);
  const abort = { running: true };
  signal?.addEventListener("abort", () => {
    world.log(`${tab.name} aborts ${name}`);
    write.cancels.push(abort);
  });

  const headers = { accept: "application/json", authorization: "caller" };
  const { value, error } = await app.call(`fetch(${name}, key ${key}, ${bytes} bytes)`, () =>
    offline.fetch(url, { method, body, headers, signal }),
  );
  if (!value && !error) return;
  write.settledAt = clock.now;
  write.result = error ? "rejected" : tab.api.isQueued(value) ? "queued" : "answered";
  if (write.result === "queued") {
    abort.count = 0;
    write.messageId = value.headers.get("pocket-broker-queued");
    noteStored(world, write);
  }
  checkResult(world, app, write, value, error);
};

/** @type {(world: FetchWorld) => Promise<void>} The link dies, the user saves a backlog, and the link returns. */
export const saveOffline = async (world) => {
  const { chance, clock, network, settings } = world;
  network.set({ isUp: false, seemsOnline: false });
  await Promise.all(Array.from({ length: settings.backlog }, async () => save(world, await world.someApp())));
  await clock.sleep(chance.pick([100, 2_000, 9_000]));
  network.set({ isUp: true, seemsOnline: true });
};

/** @type {(world: FetchWorld, app: App, verb: "retry" | "cancel", filter: {messageId?: string, key?: string}) => Promise<void>} */
export const press = async (world, app, verb, filter) => {
  const { clock, changes, cancels, openCalls } = world;
  const call = { beganAt: clock.now, endedAt: Infinity, rows: app.rows };
  const note = (write) => {
    const isMatch = filter.messageId
      ? write.messageId === filter.messageId
      : write.options.key === (filter.key ?? write.options.key);
    if (isMatch) write[verb === "cancel" ? "cancels" : "retries"].push(call);
  };
  changes.forEach(note);
  openCalls.add(note);
  const calling = app.call(
    `${verb}(${filter.messageId ? world.changeWith(filter.messageId).name : JSON.stringify(filter)})`,
    () => app.offline[verb](filter),
  );
  const { value, error } = await (verb === "retry" ? during(world, "hurrying", app.tab, calling) : calling);
  openCalls.delete(note);
  Object.assign(call, { endedAt: clock.now, count: error ? 0 : value, hasResolved: value !== undefined });
  if (verb === "cancel") cancels.push(call);
};

/** @type {(world: FetchWorld, app: App) => Promise<number | undefined>} */
export const flush = async (world, app) => {
  const began = world.clock.now;
  const { value } = await during(
    world,
    "hurrying",
    app.tab,
    app.call("flush", () => app.offline.flush()),
  );
  if (value !== undefined) await checkFlush(world, app, began, value);
  return value;
};

/** @type {(verb: "retry" | "cancel") => (world: FetchWorld, app: App) => Promise<void>} */
const pressing = (verb) => (world, app) => {
  const { messageId, key } = world.chance.pick(app.rows ?? []) ?? {};
  return press(world, app, verb, messageId && world.chance.odds(0.7) ? { messageId } : { ...(key && { key }) });
};

/** @type {(act: (world: FetchWorld, app: App) => unknown) => (world: FetchWorld, app: App) => Promise<unknown>} Any tab acts at a step of a save. */
const racing = (act) => (world, app) =>
  Promise.all([atSomeStep(world, async () => act(world, await world.someApp())), save(world, app)]);

/** @type {Record<string, (world: FetchWorld, app: App) => Promise<unknown>>} */
export const ACTIONS = {
  burst: (world, app) =>
    Promise.all([app, app, world.chance.pick(world.activeApps())].map((each) => save(world, each))),
  cancel: pressing("cancel"),
  retry: pressing("retry"),
  flush,
  "racing save": racing(save),
  "racing cancel": racing(pressing("cancel")),
  "racing flush": racing(flush),

  abort(world, app) {
    const controller = new AbortController();
    return Promise.all([
      atSomeStep(world, () => app.tab.after(0, () => controller.abort(ABORTED))),
      save(world, app, controller.signal),
    ]);
  },
};
