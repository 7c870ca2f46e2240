// What must hold once the faults have ended.
import { isDeepStrictEqual } from "node:util";
import { SOON, startOf } from "../../checks/soon.mjs";
import { describe, isSuccess, mayBeCancelled } from "../../ledger.mjs";
import { contentOf } from "../../server.mjs";
import { BRIEFLY, hasJumped, isOwed, mayLackMark, transferTime } from "../ledger.mjs";

/** @import { App } from "../app.mjs" */
/** @import { FetchWorld } from "../world.mjs" */

/** @type {(world: FetchWorld) => Promise<boolean>} Waits, without a call, until all tabs list only failed requests. Returns false if that takes too long. */
export const settle = async (world) => {
  const { clock, changes, settings, activeApps, violate } = world;
  const deadline = startOf(world) + SOON + transferTime(world, changes.filter(isOwed));
  const isSettled = ({ rows }) =>
    rows?.every(({ state }) => state === "failed") &&
    changes.filter(isOwed).every(({ url }) => rows.some(({ body }) => body.url === url));
  // An attempt that another tab has taken over is no longer listed, but `flush` counts it.
  const isSending = () =>
    changes.some(({ attempts }) => attempts.some(({ endedAt = Infinity }) => endedAt > clock.now - BRIEFLY));
  // The request of a tab that has died may be unlisted until its `wait` is over.
  await clock.sleep(Math.max(BRIEFLY, ...changes.map(({ madeAt }) => madeAt + settings.wait + BRIEFLY - clock.now)));
  while (isSending() || !activeApps().every(isSettled)) {
    if (clock.now > deadline) {
      violate(
        "soon: late or lost",
        `${activeApps().find((app) => !isSettled(app))?.tab.name ?? "an attempt"} is not done. Owed: ${changes.filter(isOwed).map(describe)}`,
      );
      return false;
    }
    await clock.sleep(1_000);
  }
  return true;
};

/** @type {(world: FetchWorld, flushed: number | undefined) => void} */
export const checkEnd = (world, flushed) => {
  const { changes, cancels, activeApps, violate } = world;
  if (flushed !== 0 || activeApps().some(({ rows }) => rows?.length !== 0))
    violate("soon: not empty", `the last flush gives ${flushed}`);
  // A tab that is frozen as its attempt ends learns of that when it wakes.
  const heardAt = (tab, at) =>
    world.spans.find((span) => span.kind === "frozen" && span.tab === tab && span.beganAt <= at && at <= span.endedAt)
      ?.endedAt ?? at;
  // `cancel` does not count a request that is being sent, or whose caller still waits.
  const wasRunning = ({ attempts, cancels: own, madeAt, settledAt }) =>
    own.some((call) =>
      [{ beganAt: madeAt, endedAt: settledAt }, ...attempts].some(
        ({ tab, beganAt, endedAt = Infinity }) =>
          beganAt <= call.endedAt + BRIEFLY && call.beganAt <= heardAt(tab, endedAt) + BRIEFLY,
      ),
    );
  // Without Web Locks, an attempt runs until its lease ends, also if its tab has died before `fetch`.
  const seemedRunning = ({ url, cancels: own }) =>
    !world.settings.hasLocks &&
    own.some(
      ({ rows, endedAt }) =>
        world.apps.some(({ tab }) => tab.closedAt <= endedAt) &&
        rows?.some(({ body, running }) => running && body.url === url),
    );
  const dropped = changes.filter(
    (write) => write.result === "queued" && write.applied === 0 && !wasRunning(write) && !seemedRunning(write),
  );
  const counted = cancels.reduce((sum, { count = Infinity }) => sum + count, 0);
  if (dropped.length > counted)
    violate("once: lost", `${dropped.map(describe)} never arrived, but cancel counted ${counted}`);
  for (const call of cancels) {
    const matching = changes.filter((write) => write.cancels.includes(call));
    // An attempt without a mark may be about to send its request.
    const isUnderWay = (attempt) => attempt.beganAt <= call.endedAt + (mayLackMark(world, attempt) ? BRIEFLY : 0);
    const stopped = matching.filter(
      ({ attempts, result, settledAt }) =>
        (result === "queued" || settledAt >= call.beganAt) && attempts.every(isUnderWay),
    );
    if (call.count > stopped.length)
      violate("cancel: counted but sent", `it counted ${call.count} of ${matching.map(describe)}`);
  }
};

/** @type {(world: FetchWorld, app: App) => Promise<void>} Each queued request that was done has its response as its outcome. */
export const checkOutcomes = async (world, { offline }) => {
  const broker = await offline.broker();
  const check = async (write) => {
    const { url, messageId, attempts, madeAt } = write;
    const done = attempts.find(isSuccess);
    if (write.result !== "queued" || done === undefined) return;
    const outcome = await broker.outcome("requests", messageId, { timeout: 10_000 }).catch(() => {});
    // An outcome is kept for a day by the device's clock.
    if (outcome === undefined && hasJumped(world, madeAt)) return;
    if (outcome?.state !== "done" && mayBeCancelled(write)) return;
    if (!isDeepStrictEqual(outcome?.result, contentOf(url, done.answer)))
      world.violate(`outcome: ${outcome ? "wrong" : "missing"}`, `${describe(write)} has ${JSON.stringify(outcome)}`);
  };
  await Promise.all(world.changes.map(check));
};
