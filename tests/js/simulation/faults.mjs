// What goes wrong on the device. Each fault begins at a random time, and has ended when its function resolves.
import { QUEUE } from "./app.mjs";
import { save } from "./user.mjs";

/** @import { App } from "./app.mjs" */
/** @import { World } from "./world.mjs" */

/** Milliseconds in which `stop` must resolve if no handler has anything to wait for. */
const PROMPT = 5_000;

/** @type {(world: World) => Promise<void>} */
export const aWhile = ({ clock, chance }) => clock.sleep(chance.pick([2_000, 8_000, 15_000, 30_000, 70_000]));

/** @type {(state: {isUp: boolean, seemsOnline: boolean}) => (world: World) => Promise<void>} */
const connection = (state) => async (world) => {
  world.network.set(state);
  await aWhile(world);
  world.network.set({ isUp: true, seemsOnline: true });
};

/** @type {(direction: 1 | -1) => (world: World) => Promise<void>} */
const jump = (direction) => async (world) => {
  const ms = direction * world.chance.pick([10_000, 3_600_000, 3_600_000, 30 * 86_400_000]);
  world.log(`the clock jumps by ${ms / 1_000} s`);
  world.clock.offset += ms;
  world.jumps.push(world.clock.now);
};

/** @type {(world: World, options: object) => Promise<void>} */
const alter = async (world, options) => {
  const app = await world.someApp();
  const result = await app.call("alterQueue", () => app.broker.alterQueue(QUEUE, options));
  if ("value" in result) return world.log(`${app.tab.name} has set ${JSON.stringify(options)}`);
  await world.clock.sleep(5_000);
  await alter(world, options);
};

/** @type {(world: World, app: App) => Promise<void>} */
const restart = async (world, app) => {
  const { clock, changes, log, violate } = world;
  if (!app.isActive) return;
  const began = clock.now;
  log(`${app.tab.name} stops its activation`);
  app.isActive = false;
  await app.call("stop", () => Promise.all(app.activations.map((activation) => activation.stop())));
  if (app.tab.isClosed) return;
  const busyUntil = Math.max(
    began,
    ...changes.flatMap(({ attempts }) => attempts.map(({ endedAt }) => endedAt ?? Infinity)),
  );
  if (clock.now > busyUntil + PROMPT && world.fullUntil < began)
    violate("soon: slow stop", `stop() took ${Math.round(clock.now - began)} ms with no request under way`);
  app.activate();
};

/** @type {(world: World) => Promise<void>} The second stop comes while the activation is still starting. */
const restarts = async (world) => {
  const app = await world.someApp();
  await restart(world, app);
  await world.clock.sleep(world.chance.between(0, 10) * world.settings.storageStep);
  await restart(world, app);
};

/** @type {Record<string, (world: World) => Promise<void>>} */
export const FAULTS = {
  offline: connection({ isUp: false, seemsOnline: false }),
  "wrongly online": connection({ isUp: false, seemsOnline: true }),
  "wrongly offline": connection({ isUp: true, seemsOnline: false }),
  "clock forward": jump(1),
  "clock back": jump(-1),

  async "full storage"(world) {
    world.storage.isFull = true;
    world.fullUntil = Infinity;
    await aWhile(world);
    world.storage.isFull = false;
    world.fullUntil = world.clock.now;
    // A batch is split before a block is released, and a tab may close in between.
    if (world.storage.needlessRefusals > 5)
      world.violate("soon: unused reserve", "a message could not be finished, although the reserve had a block");
  },

  /** Tabs close just after a save, a request or an answer, when their commits are under way. */
  async "closed tabs"(world) {
    const { chance, network, apps, settings } = world;
    const close = ({ tab }) => {
      const app = apps.find((each) => each.tab === tab);
      if (chance.odds(0.3))
        world.later(chance.next() * 60 * settings.storageStep, () => app.reload(chance.pick([100, 10_000])));
    };
    network.on("send", close).on("end", close);
    for (let left = 3; left > 0; left -= 1) {
      const app = await world.someApp();
      close(app);
      await save(world, app);
      await world.clock.sleep(5_000);
    }
    network.off("send", close).off("end", close);
  },

  async "reloads during a request"(world) {
    const { chance, clock, network, apps } = world;
    let left = chance.pick([1, 2, 3, 22]);
    let victim;
    const reload = ({ tab, change }) => {
      victim ??= change;
      if (change === victim && left-- > 0) world.later(5, () => apps.find((app) => app.tab === tab).reload(200));
    };
    network.on("send", reload);
    await save(world, await world.someApp(), { bytes: 20_000 });
    await clock.sleep(1_000 * left);
    network.off("send", reload);
  },

  /** The link keeps its rate after the faults have ended. */
  async photos(world) {
    const app = await world.someApp();
    await Promise.all([12, 14, 16, 18].map((record) => save(world, app, { record, bytes: 200_000 })));
  },

  async "a request that always gets 500"(world) {
    const app = await world.someApp();
    world.broken.add(`r${world.changes.length + 1}`);
    await save(world, app);
    await aWhile(world);
  },

  async "a callback that asks for waits"(world) {
    world.isTokenMissing = true;
    await save(world, await world.someApp());
    await world.clock.sleep(7_000);
    world.isTokenMissing = false;
  },

  async "activation off"(world) {
    await alter(world, { activation: "off" });
    await aWhile(world);
    if (world.chance.odds(0.5)) await restarts(world);
    await alter(world, { activation: "on" });
  },

  restarts,
};
