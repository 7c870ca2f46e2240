// What the user does. Each action notes in the ledger what it may have changed.
import { QUEUE, SOURCE } from "./app.mjs";
import { Change } from "./ledger.mjs";

/** @import { App } from "./app.mjs" */
/** @import { World } from "./world.mjs" */

/** @type {(app: App, message: unknown[], isAborted: boolean) => Promise<boolean>} Whether the transaction has committed. */
const stage = (app, message, isAborted) => new Promise((resolve) => {
  const transaction = app.database.transaction(SOURCE.store, "readwrite");
  transaction.oncomplete = () => resolve(true);
  transaction.onabort = () => resolve(false);
  // A failure shows as the transaction's abort.
  app.tab.api.stage(transaction.objectStore(SOURCE.store), ...message).then(() => isAborted && transaction.abort(), () => {});
});

/** @type {(world: World, app: App, wish?: {record?: number, bytes?: number, delay?: number, replace?: boolean}) => Promise<void>} */
export const save = async (world, app, wish = {}) => {
  const { chance, clock, changes, settings, log } = world;
  const { record = chance.between(1, settings.records), bytes = 100, ...more } = wish;
  const name = `r${changes.length + 1}`;
  const url = `https://${record % settings.origins === 0 ? "app" : "files"}.test/${name}`;
  const method = wish.bytes ? "POST" : chance.pick(["POST", "PUT", "DELETE"]);
  // A key is always staged or never, because `enqueue` overtakes staged messages.
  const isStaged = record % 3 < settings.stagedThirds;
  const options = { key: `k${record}`, ...more };
  const change = new Change({ name, url, method, bytes, madeAt: clock.now, isStaged, options });
  changes.push(change);
  for (const note of world.openCalls) note(change);
  log(`${app.tab.name} ${isStaged ? "stages" : "enqueues"} ${method} ${url}, ${bytes} bytes, ${JSON.stringify(options)}`);

  const message = [QUEUE, { url, method, headers: { accept: "application/json" }, ...(method !== "DELETE" && { body: new ArrayBuffer(bytes) }) }, options];
  const { value, error } = await app.call(`saving ${name}`, () => (isStaged ? stage(app, message, chance.odds(0.05)) : app.broker.enqueue(...message)));
  if (value) change.storedAt = Math.min(change.storedAt, clock.now);
  change.isRefused = value === false || error !== undefined;
  if (change.isRefused) log(`${name} is not stored`);
};

/** @type {(world: World, app: App, verb: "cancel" | "retryNow", filter: {key?: string, messageId?: string}) => Promise<void>} */
export const press = async ({ changes, clock, openCalls, log }, app, verb, filter) => {
  const target = filter.messageId && changes.find(({ messageId }) => messageId === filter.messageId);
  const what = `${verb} of ${target?.name ?? filter.key ?? "all"}`;
  const call = { endedAt: Infinity };
  const note = (change) => {
    if (target ? change === target : [undefined, change.options.key].includes(filter.key)) change[verb === "cancel" ? "cancels" : "retries"].push(call);
  };
  changes.forEach(note);
  openCalls.add(note);
  const { value, error } = await app.call(what, () => app.broker[verb](QUEUE, filter));
  openCalls.delete(note);
  Object.assign(call, { endedAt: clock.now, count: error ? 0 : value });
  if (target && verb === "cancel" && value > 0) target.isCancelled = true;
  log(`${app.tab.name}: ${what} counts ${call.count}`);
};

/** @type {(world: World) => {key?: string, messageId?: string}} */
const someFilter = ({ chance, observer }) => {
  const { key = "k1", messageId } = chance.pick(observer.rows) ?? {};
  return messageId && chance.odds(0.7) ? { messageId } : { key };
};

/** @type {Record<string, (world: World, app: App) => Promise<unknown>>} */
export const ACTIONS = {
  saveMany: (world, app) => Promise.all([1, 2, 3, 4, 5, 6].map((record) => save(world, app, { record }))),
  delay: (world, app) => save(world, app, { delay: world.chance.pick([500, 20_000]) }),
  replace: (world, app) => save(world, app, { replace: true }),
  debounce: (world, app) => save(world, app, { replace: true, delay: world.chance.pick([500, 20_000]) }),
  async replaceDelayed(world, app) {
    for (const wish of [{ record: 1, delay: 20_000 }, { record: 3 }, { record: 1, replace: true }]) if (!app.tab.isClosed) await save(world, app, wish);
  },
  cancel: (world, app) => press(world, app, "cancel", someFilter(world)),
  retry: (world, app) => press(world, app, "retryNow", world.chance.odds(0.5) ? {} : someFilter(world)),
};
