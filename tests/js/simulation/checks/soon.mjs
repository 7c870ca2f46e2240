// Once the faults have ended, each request must be done or "failed" within two minutes plus the transfer time.
import { describe, isDependencyCancelled } from "../ledger.mjs";
import { show } from "./observer.mjs";

/** @import { Change } from "../ledger.mjs" */
/** @import { World } from "../world.mjs" */
/** @import { Row } from "./observer.mjs" */

export const SOON = 120_000;
/** Without Web Locks, the groups of a closed tab stay held for so many milliseconds. */
const LEASE = 150_000;

/** @type {(world: World) => number} When the two minutes begin. */
export const startOf = ({ clock, changes, apps, settings }) =>
  Math.max(
    clock.now,
    ...apps.map(({ tab }) => (tab.isClosed && !settings.hasLocks ? tab.closedAt + LEASE : 0)),
    ...changes.flatMap(({ attempts, bytes }) =>
      attempts.map(({ beganAt, endedAt, answer }) =>
        endedAt === undefined ? beganAt + 30_000 + bytes / 10 : endedAt + 1_000 * (answer?.retryAfter ?? 0),
      ),
    ),
  );

/** @type {(world: World, queued: Row[]) => Change[]} The staged changes whose queue is full, or that must stay behind such a change. */
const lackingRoom = ({ observer, settings }, queued) => {
  const staying = [];
  for (const change of observer.staged) {
    const named = [change.queue, ...[change.options.after].flat().map((dependency) => dependency?.queue)];
    const isFull = queued.filter((row) => row.change.queue === change.queue).length >= settings.maxLength;
    if (isFull || staying.some(({ queue }) => named.includes(queue))) staying.push(change);
  }
  return staying;
};

/** @type {(world: World) => Promise<boolean>} Waits until only the user can move anything on. Returns false if a request is late or stuck. */
export const settle = async (world) => {
  const { clock, observer, settings, violate } = world;
  const calmAt = clock.now;
  const start = startOf(world);
  /** When each request was last seen waiting for another. */
  const waitedAt = new Map();
  let transfer;
  for (let pause = 1_000; ; pause = Math.min(2 * pause, 8_000)) {
    await observer.look();
    const { rows, staged } = observer;
    const queued = rows.filter(
      ({ state, lastError }) =>
        state !== "delayed" && (state !== "failed" || settings.policy === "hold" || isDependencyCancelled(lastError)),
    );
    const isBehind = (row) => queued.includes(row) && observer.blockerOf(row) !== undefined;
    const staying = lackingRoom(world, queued);
    const open = [
      ...rows
        .filter(({ state }) => state !== "failed")
        .map((row) => ({ change: row.change, text: show(row), isWaiting: isBehind(row) })),
      ...staged.map((change) => ({ change, text: "staged", isWaiting: staying.includes(change) })),
    ];
    if (open.every(({ isWaiting }) => isWaiting)) {
      const isStuck = open.length > 0 && rows.every(({ state }) => state !== "failed");
      if (isStuck)
        violate("after: deadlock", `${open.map(({ change }) => change.name).join(", ")} all wait, and none has failed`);
      return !isStuck;
    }
    // They share the link, so each may have to wait for the bytes of all.
    transfer ??= open.reduce((sum, { change }) => sum + change.bytes / settings.bytesPerMs + settings.roundTrip, 0);
    for (const { change, text, isWaiting } of open) {
      if (isWaiting) waitedAt.set(change, clock.now + pause);
      if (clock.now <= Math.max(start, waitedAt.get(change) ?? 0) + (change.options.delay ?? 0) + SOON + transfer)
        continue;
      violate(
        "soon: late",
        `${describe(change)} is ${text}, ${Math.round((clock.now - calmAt) / 1_000)} s after the faults ended`,
      );
      return false;
    }
    await clock.sleep(pause);
  }
};
