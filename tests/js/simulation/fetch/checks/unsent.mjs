// Compares each tab's `unsent` with the ledger, at each change and every second.
import { show } from "../../checks/observer.mjs";
import { describe, mayHaveFailed } from "../../ledger.mjs";
import { BRIEFLY, isOwed, noteStored, was, wasFree } from "../ledger.mjs";

/** @import { Tab } from "../../browser/tab.mjs" */
/** @import { App } from "../app.mjs" */
/** @import { Write } from "../ledger.mjs" */
/** @import { FetchWorld } from "../world.mjs" */

/** After so many milliseconds, a request counts as not advancing. */
const STANDSTILL = 20_000;
/** Milliseconds until a read that has failed is repeated. */
const REREAD = 5_000;
/** Only the engine keeps a text of so many characters, once it has the request. */
const LONG_TEXT = 65_536;

/** @type {(world: FetchWorld, tab: Tab, write: Write) => boolean} Whether only a missed broadcast said that its caller got "queued" early. */
const hasMissed = (world, tab, { madeAt }) =>
  !world.settings.hasLocks &&
  world.fullUntil >= madeAt &&
  world.clock.now < madeAt + world.settings.wait + BRIEFLY &&
  (tab.openedAt > madeAt || was(world, "frozen", madeAt, tab));

/** @type {(world: FetchWorld, write: Write) => boolean} Without Web Locks, no tab can tell that its caller has died. */
const seemsToWait = ({ settings, clock }, { tab, result, madeAt }) =>
  !settings.hasLocks && tab.isClosed && result === undefined && clock.now < madeAt + settings.wait + BRIEFLY;

/** @type {(world: FetchWorld, app: App) => void} */
export const checkList = (world, { tab, rows }) => {
  if (rows === undefined) {
    if (tab.openedAt < world.clock.now - BRIEFLY && wasFree(world, tab, world.clock.now - REREAD - BRIEFLY))
      world.violate("unsent: no value", tab.name);
    return;
  }
  const since = world.clock.now - BRIEFLY;
  for (const write of world.changes) {
    const violate = (rule) => world.violate(rule, `${describe(write)} in ${tab.name}`);
    const [row, second] = rows.filter(({ body }) => body.url === write.url);
    const isKnown =
      write.result === "queued" &&
      (write.tab === tab || (write.settledAt < since && wasFree(world, tab, since) && !hasMissed(world, tab, write)));
    if (row === undefined && isKnown && isOwed(write)) violate("unsent: too few");
    if (row === undefined) continue;
    noteStored(world, write);
    write.listedIn.add(tab);
    write.messageId ??= row.messageId;
    if (second !== undefined) violate("unsent: listed twice");
    if (row.messageId !== write.messageId || row.key !== write.options.key || row.body.headers.authorization)
      violate("unsent: wrong row");
    const mayLackBody =
      write.bytes >= LONG_TEXT &&
      (world.apps.some(({ hasEngine }) => hasEngine) || !wasFree(world, tab, since - REREAD));
    if (row.body.body === undefined ? !mayLackBody : row.body.body !== write.body) violate("unsent: wrong body");
    if (row.state === "failed" && !mayHaveFailed(world, write)) violate("soon: failed without cause");
  }
};

/** @type {(app: App, row: object) => boolean} */
const saysWhy = ({ hasEngine, rows }, { state, running, blockedBy, lastError }) =>
  hasEngine === false && state !== "failed"
    ? /engine can't load/.test(lastError)
    : Boolean(running || lastError || rows.some(({ messageId }) => messageId === blockedBy));

/** @type {(world: FetchWorld, app: App) => void} */
export const watchUnsent = (world, app) => {
  const { clock, changeAt, log, violate } = world;
  const { tab } = app;
  app.offline.unsent.subscribe((rows) => {
    if (tab.isClosed) return;
    log(
      `${tab.name} lists: ${rows?.map((row) => `${changeAt(row.body.url).name} ${show(row).slice(0, 120)}`).join("; ") ?? "no value"}`,
    );
    checkList(world, app);
  });
  let silentSince = new Map();
  const look = () => {
    checkList(world, app);
    // The entry says this of any row without another reason, so it counts only if a tab was busy or frozen.
    const hasFreeReader =
      !app.rows?.some(({ running }) => running) &&
      world.apps.every((other) => wasFree(world, other.tab, clock.now - STANDSTILL));
    // No row shows a direct attempt whose caller waits, or a second attempt of a request that has failed meanwhile.
    const isKeyBusy = ({ key }) =>
      world.changes.some(
        (write) => write.options.key === key && (write.attempts.some(({ end }) => !end) || seemsToWait(world, write)),
      );
    const isSilent = (row) =>
      !saysWhy(app, row) || (hasFreeReader && !isKeyBusy(row) && /waits for a tab/.test(row.lastError));
    const silent = app.rows?.filter(isSilent).map(({ body }) => changeAt(body.url)) ?? [];
    silentSince = new Map(
      silent
        .filter(({ attempts }) => attempts.every(({ end }) => end))
        .map((write) => [write, silentSince.get(write) ?? clock.now]),
    );
    const limit = clock.now - STANDSTILL;
    for (const [write, since] of silentSince)
      if (since < limit && wasFree(world, tab, limit))
        violate("silence: no reason", `${describe(write)} in ${tab.name}`);
    tab.after(1_000, look);
  };
  look();
};
