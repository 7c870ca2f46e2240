// What these runs add to the network and the server: the engine's download, and late answers.
import { Network } from "../browser/network.mjs";
import { Server } from "../server.mjs";

/** @import { Tab } from "../browser/tab.mjs" */
/** @import { FetchWorld } from "./world.mjs" */

/** @type {(world: FetchWorld, tab: Tab) => Promise<Response>} The first bytes are enough, because a tab's `compile` ignores them. */
const download = async (world, tab) => {
  const app = world.apps.find((each) => each.tab === tab);
  await new Promise((resolve) => tab.after(world.settings.downloadTime, resolve));
  // The browser's cache serves all but the first download.
  const isReachable = world.network.isUp || world.apps.some(({ hasEngine }) => hasEngine);
  app.hasEngine = isReachable && app.getsEngine && !world.isEngineMissing && !world.isEngineWithheld;
  if (!app.hasEngine) throw new TypeError("Failed to fetch");
  world.log(`${tab.name} has loaded the engine`);
  return new Response("\0asm");
};

/** @type {(world: FetchWorld) => Network} */
export const networkOf = (world) => {
  const network = new Network(world);
  const { fetch } = network;
  network.fetch = (tab, input, init) => {
    if (String(input).endsWith(".wasm")) return download(world, tab);
    world.clock.after(0, () => tab.reach("send"));
    // An attempt of a stored request has a signal of its own, for its time limit.
    const write = world.changeAt(input);
    if (!tab.isClosed && init.signal === write.requestSignal) write.isUnstored = true;
    return fetch(tab, input, init);
  };
  return network;
};

/** @type {(world: FetchWorld) => Pick<Server, "reply">} A late answer comes at about the end of `wait` or `timeout`, or between them. */
export const serverOf = (world) => {
  const server = new Server(world);
  return {
    reply(attempt) {
      const {
        chance,
        settings: { lateRate, wait, storageStep },
        isCalm,
      } = world;
      const reply = server.reply(attempt);
      // Plain `fetch` has no time limit, but the browser gives up in the end.
      if (reply === "silence" && attempt.change.isUnstored) return "network error";
      if (isCalm || typeof reply === "string" || !chance.odds(lateRate)) return reply;
      return { ...reply, lateBy: chance.pick([wait, wait, 8_000, 8_000, 30_000]) - chance.next() * 20 * storageStep };
    },
  };
};
