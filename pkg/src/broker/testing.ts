/**
 * For the tests of applications.
 *
 * @packageDocumentation
 */
import { abortSignal, describe, duration, instant } from "../shared/check.js";
import { checked } from "./checked.js";
import type { Watched } from "./hooks/clock-hook.js";
import { nextTurn } from "./util/turns.js";
import { BrokerError } from "./index.js";
import type { Clock } from "./types/broker.js";
import type { Instant } from "./types/verbs.js";
import { withPrivateHooks } from "./hooks/hooks.js";

export { checkDelayedMessageStore } from "./testing/store-kit.js";

/** A clock that stands still until it is told to go on. Give it to `openBroker` as `clock`. */
export interface TestClock extends Required<Clock> {
  /**
   * Lets so many milliseconds pass: goes from due instant to due instant, and resolves when all that is due by then has been done: delayed messages and
   * timers, lifetimes and retries, and the handlers of `activate` that messages came to. A handler that waits by the clock's own `sleep` is woken on the
   * way. What can't be done, because the storage fails, waits, and time goes on. Calls go one after the other. Errors: InvalidArgument.
   */
  advance(ms: number): Promise<void>;
}

/** The last instant that a Date has. */
const LATEST = 8.64e15;

/** A round lasts about one storage transaction. After so many without a change, time goes on if each running handler may be asleep. */
const ROUNDS_ASLEEP = 8;
/** The same if one is not. It may still await a sleep that the test has begun. */
const ROUNDS_AWAKE = 200;

/** The real milliseconds that a saga's step gets before time goes on to its limit, because it may await a local server. */
const PATIENCE = 1000;

/** `mayBeHandler`: it began while a handler ran. Only a limit has `patience`, which is a signal because fake timers leave that alone. */
interface Sleeper { readonly at: number; mayBeHandler: boolean; readonly patience: AbortSignal | undefined; wake(): void }

/**
 * Makes a clock that stands still.
 * @param start What it shows first. Default: the present.
 */
export function testClock(start?: Instant): TestClock {
  let now = checked(() => instant(start ?? Date.now(), "start"));
  if (!(Math.abs(now) <= LATEST)) throw refused("start", "an instant that a Date can hold", start);
  const brokers = new Set<Watched>();
  const own = new Set<Sleeper>();
  const others = new Set<Sleeper>();
  let stir = (): void => {};
  let last: Promise<unknown> = Promise.resolve();

  const sleepIn = (sleepers: Set<Sleeper>, isLimit = false) => (ms: number, signal?: AbortSignal): Promise<void> => new Promise((resolve, reject) => {
    checked(() => [duration(ms, "ms"), signal === undefined || abortSignal(signal)]);
    if (signal?.aborted) {
      reject(signal.reason as Error);
      return;
    }
    if (!(ms > 0)) {
      resolve();
      return;
    }
    const end = (): void => {
      sleepers.delete(sleeper);
      signal?.removeEventListener("abort", abort);
    };
    const abort = (): void => {
      end();
      reject(signal?.reason as Error);
    };
    const patience = isLimit ? AbortSignal.timeout(PATIENCE) : undefined;
    const sleeper: Sleeper = { at: now + ms, mayBeHandler: !isLimit && readers() > 0, patience, wake: () => { end(); resolve(); } };
    sleepers.add(sleeper);
    signal?.addEventListener("abort", abort, { once: true });
    if (sleepers === others) stir();
  });

  /** Who has slept long enough wakes, in the order of the times. */
  const wake = (): void => {
    for (const sleeper of [...own, ...others].filter(({ at }) => at <= now).sort((one, other) => one.at - other.at)) sleeper.wake();
  };

  const open = (): Watched[] => {
    for (const broker of brokers) if (broker.isClosed) brokers.delete(broker);
    return [...brokers];
  };

  const readers = (): number => open().reduce((sum, broker) => sum + broker.readers, 0);

  /** Lets one storage transaction pass. Gives how many readers each broker has ever started. */
  const round = async (): Promise<number[]> => {
    const started = await Promise.all(open().map((broker) => broker.catchUp().catch(() => 0)));
    await nextTurn();
    return started;
  };

  /** Until no reader has started or ended for some rounds. Nothing tells which handler awaits a sleep, or whether any does. */
  const standstill = async (isOver: () => boolean): Promise<void> => {
    for (let [quiet, before] = [0, ""]; !isOver(); quiet += 1) {
      const started = await round();
      const running = readers();
      // A sleep that has outlived all handlers belongs to none of them.
      if (running === 0) for (const sleeper of others) sleeper.mayBeHandler = false;
      const state = `${started} ${running}`;
      if (state !== before) [quiet, before] = [0, state];
      const mayAllSleep = running > 0 && running <= [...others].filter(({ mayBeHandler }) => mayBeHandler).length;
      const isPatient = [...others].some(({ patience }) => patience?.aborted === false);
      if (mayAllSleep ? quiet >= ROUNDS_ASLEEP : quiet >= ROUNDS_AWAKE && !isPatient) return;
    }
  };

  /** Until the handlers have nothing to do, or get no further without this clock. */
  const rest = async (): Promise<void> => {
    await nextTurn();
    let isIdle = false;
    const idle = Promise.all(open().map((broker) => broker.idle())).then(() => { isIdle = true; });
    if (others.size === 0) await Promise.race([idle, new Promise<void>((resolve) => { stir = resolve; })]);
    await Promise.race([idle, standstill(() => isIdle)]);
  };

  /** All that is due by now is done, and what comes of it. */
  const settle = async (): Promise<void> => {
    let moved: number;
    do {
      wake();
      await rest();
      moved = 0;
      // Where the storage fails, or the broker is closed meanwhile, nothing moves, and time goes on: the broker itself tries again, and tells.
      for (const broker of open()) moved += await broker.poll().catch(() => 0);
    } while (moved > 0);
    await rest();
  };

  const next = async (): Promise<number> => {
    const due = await Promise.all(open().map((broker) => broker.next().catch(() => null)));
    const times = [...due.filter((at): at is number => at !== null), ...[...others].map(({ at }) => at)];
    // What is still due now can't be done: whoever waits for it gets no further by waiting here.
    return Math.min(...times.filter((at) => at > now));
  };

  const go = async (until: number): Promise<void> => {
    // Limited, because a request may wait for a locked group, and so for this clock.
    for (let left = ROUNDS_AWAKE; left > 0 && open().some(({ isAsking }) => isAsking); left -= 1) await round();
    await settle();
    for (let at = await next(); at <= until; at = await next()) {
      now = at;
      await settle();
    }
    now = until;
    await settle();
  };

  const clock: TestClock = {
    now: () => now,
    sleep: sleepIn(others),
    advance(ms: number): Promise<void> {
      if (!(Number.isFinite(ms) && ms >= 0 && now + ms <= LATEST)) return Promise.reject(refused("ms", "a finite number of milliseconds from 0 on", ms));
      const gone = last.then(() => go(now + ms));
      last = gone.catch(() => {});
      return gone;
    },
  };
  return withPrivateHooks(clock, { clock: { sleep: sleepIn(own), limit: sleepIn(others, true), watch: (broker) => void brokers.add(broker) } });
}

function refused(argument: string, wanted: string, given: unknown): BrokerError {
  return new BrokerError("InvalidArgument", `\`${argument}\` must be ${wanted}, not ${typeof given === "number" ? given : describe(given)}.`, { details: { argument } });
}
