// What the user does. Each action notes in the ledger what it may have changed.
import { QUEUE, SOURCE } from "./app.mjs";
import { Change, noteEntry } from "./ledger.mjs";

/** @import { App } from "./app.mjs" */
/** @import { World } from "./world.mjs" */

/** @type {(app: App, change: Change, message: unknown[], isAborted: boolean) => Promise<boolean>} Whether the transaction has committed. */
const stage = (app, change, message, isAborted) =>
  new Promise((resolve) => {
    const transaction = app.database.transaction(SOURCE.store, "readwrite");
    transaction.oncomplete = () => resolve(true);
    transaction.onabort = () => resolve(false);
    // A failure shows as the transaction's abort.
    app.tab.api.stage(transaction.objectStore(SOURCE.store), ...message).then(
      (messageId) => {
        change.messageId = messageId;
        if (isAborted) transaction.abort();
      },
      () => {},
    );
  });

/** @type {(world: World, record: number) => {queue: string, key: string}} */
const placeOf = ({ settings: { queues } }, record) => ({ queue: queues[record % queues.length], key: `k${record}` });

/** @type {(world: World) => number[]} Any records, so a change may also name its own, or one that waits for it. */
const someParents = ({ chance, settings: { afterRate, records } }) =>
  afterRate && chance.odds(afterRate)
    ? Array.from({ length: chance.pick([1, 1, 2, 3]) }, () => chance.between(1, records))
    : [];

/** @type {(world: World, app: App, wish?: {record?: number, parents?: number[], bytes?: number, delay?: number, replace?: boolean}) => Promise<void>} */
export const save = async (world, app, wish = {}) => {
  const { chance, clock, changes, settings, log } = world;
  const { record = chance.between(1, settings.records), parents = someParents(world), bytes = 100, ...more } = wish;
  const name = `r${changes.length + 1}`;
  const url = `https://${record % settings.origins === 0 ? "app" : "files"}.test/${name}`;
  const method = wish.bytes ? "POST" : chance.pick(["POST", "PUT", "DELETE"]);
  // A key is always staged or never, because `enqueue` overtakes staged messages.
  const isStaged = record % 3 < settings.stagedThirds;
  const { queue, key } = placeOf(world, record);
  const places = parents.map((parent) => placeOf(world, parent));
  const after = places.map((place) => (place.queue === queue ? place.key : place));
  const options = { key, ...more, ...(after.length > 0 && { after: after.length === 1 ? after[0] : after }) };
  const change = new Change({
    name,
    queue,
    url,
    method,
    bytes,
    madeAt: clock.now,
    isStaged,
    after: places.map((place) => place.key),
    options,
  });
  changes.push(change);
  for (const note of world.openCalls) note(change);
  log(
    `${app.tab.name} ${isStaged ? "stages" : "enqueues"} ${method} ${url}, ${bytes} bytes, ${JSON.stringify(options)}`,
  );

  const message = [
    queue,
    {
      url,
      method,
      headers: { accept: "application/json" },
      ...(method !== "DELETE" && { body: new ArrayBuffer(bytes) }),
    },
    options,
  ];
  const { value, error } = await app.call(`saving ${name}`, () =>
    isStaged ? stage(app, change, message, chance.odds(0.05)) : app.broker.enqueue(...message),
  );
  if (value) change.storedAt = Math.min(change.storedAt, clock.now);
  if (value && !isStaged) {
    change.messageId = value;
    noteEntry(world, change);
  }
  change.isRefused = value === false || error !== undefined;
  if (change.isRefused) log(`${name} is not stored`);
  if (value && settings.keepOutcomes && chance.odds(0.3)) world.outcomes.waitFor(await world.someApp(), change);
};

/** @type {(world: World, app: App, verb: "cancel" | "retryNow", filter: {key?: string, messageId?: string}, running?: boolean) => Promise<void>} */
export const press = async ({ changes, cancels, clock, openCalls, log }, app, verb, filter, running = false) => {
  const target = filter.messageId && changes.find(({ messageId }) => messageId === filter.messageId);
  const what = `${verb} of ${target?.name ?? filter.key ?? "all"}${running ? " (running too)" : ""}`;
  const queue = (target ?? changes.find(({ options }) => options.key === filter.key))?.queue ?? QUEUE;
  const call = { beganAt: clock.now, endedAt: Infinity, running, isById: Boolean(target) };
  if (verb === "cancel") cancels.push(call);
  const note = (change) => {
    if (change.queue !== queue) return;
    if (target ? change === target : [undefined, change.options.key].includes(filter.key))
      change[verb === "cancel" ? "cancels" : "retries"].push(call);
  };
  changes.forEach(note);
  openCalls.add(note);
  const { value, error } = await app.call(what, () =>
    running ? app.broker.cancel(queue, filter, { running }) : app.broker[verb](queue, filter),
  );
  openCalls.delete(note);
  Object.assign(call, { endedAt: clock.now, count: error ? 0 : value, hasResolved: value !== undefined });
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
    for (const wish of [{ record: 1, delay: 20_000 }, { record: 3 }, { record: 1, replace: true }])
      if (!app.tab.isClosed) await save(world, app, wish);
  },
  cancel: (world, app) =>
    press(world, app, "cancel", someFilter(world), world.settings.cancelsRunning && world.chance.odds(0.5)),
  retry: (world, app) => press(world, app, "retryNow", world.chance.odds(0.5) ? {} : someFilter(world)),
};

/** @type {(world: World, ms: number) => Promise<void>} For so long, cancels some requests as they are saved, sent or answered. */
export const interrupt = async (world, ms) => {
  const { chance, clock, network, settings, later } = world;
  let left = 3;
  const cancel =
    (odds, within) =>
    ({ change }) => {
      if (left === 0 || !chance.odds(odds(change))) return;
      left -= 1;
      later(chance.next() * chance.pick(within), async () => {
        const [
          app,
          {
            messageId,
            options: { key },
          },
        ] = [await world.someApp(), change];
        await press(world, app, "cancel", messageId && chance.odds(0.7) ? { messageId } : { key }, true);
        if (!app.tab.isClosed && chance.odds(0.5)) await save(world, app, { record: Number(key.slice(1)) });
      });
    };
  const step = settings.storageStep;
  const whenMade = cancel(() => 0.15, [30 * step, 100 * step]);
  const note = (change) => whenMade({ change });
  world.openCalls.add(note);
  network.on(
    "send",
    cancel(({ bytes }) => (bytes > 100 ? 0.7 : 0.15), [0, settings.roundTrip]),
  );
  network.on(
    "end",
    cancel(() => 0.2, [0, 3 * step, 10 * step]),
  );
  // Only a long upload can be cancelled before the server has it.
  if (chance.odds(0.5)) await save(world, await world.someApp(), { bytes: 100 * settings.bytesPerMs });
  await clock.sleep(ms);
  world.openCalls.delete(note);
  left = 0;
};

/** @type {(world: World, app: App) => Promise<void>} Saves a parent, its child and its grandchild, and may then change one of them. */
export const saveFamily = async (world, app) => {
  const { chance, clock } = world;
  const family = chance.pick([
    [1, 2, 3],
    [3, 4, 1],
    [1, 3, 1],
  ]);
  for (const [index, record] of family.entries()) {
    const wish =
      index === 0 ? { delay: chance.pick([undefined, 500, 8_000, 8_000]) } : { parents: [family[index - 1]] };
    if (!app.tab.isClosed) await save(world, app, { record, ...wish });
  }
  await clock.sleep(chance.pick([0, 300, 5_000, 5_000]));
  const [other, record] = [await world.someApp(), chance.pick(family.slice(0, 2))];
  await chance.pick([
    () => {},
    ...family.slice(0, 2).map((each) => () => press(world, other, "cancel", { key: placeOf(world, each).key })),
    () => save(world, other, { record, replace: true }),
    // This would close a cycle.
    () => save(world, other, { record, replace: true, parents: [family[2]] }),
  ])();
};
