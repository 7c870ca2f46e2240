// What `activate` and `drain` are given beside the handler.
import { abortSignal, flag, LONGEST_TIMER, milliseconds, oneOf, options, positiveMilliseconds, whole } from "../../shared/check.js";
import { invalid } from "../../shared/errors.js";
import type { RawRecoverability } from "../wasm/raw.js";
import { replayOf } from "../hooks/hooks.js";

const FINALLY = ["error-queue", "retry-forever", "rollback", "hold"] as const;

/** The default of `top` with `acrossKeys`. */
const BATCH = 100;

/** What an activation is to do, read and checked. */
export interface Settings { maxReaders: number; top: number; acrossKeys: boolean; handlerTimeout: number | undefined; policy: RawRecoverability; signal: AbortSignal | undefined }

export const readers = (value: unknown, name: string): number => whole(value, name, 1, 32_767);

const count = (retries: unknown, name: string): number => whole(retries, name, 0, 1_000_000);

/** Returns undefined for Infinity, which is no limit. */
export function timeLimit(value: unknown, name: string): number | undefined {
  const ms = positiveMilliseconds(value, name);
  if (ms === Infinity) return undefined;
  if (ms > LONGEST_TIMER) throw invalid(name, `must be at most ${LONGEST_TIMER} milliseconds, or Infinity for no limit, not ${ms}`);
  return ms;
}

const POLICY = {
  immediateRetries: count,
  delayedRetries: count,
  timeIncrease: (ms: unknown, name: string): number => {
    if (milliseconds(ms, name) > 86_400_000) throw invalid(name, "must be at most 86 400 000, a day");
    return ms as number;
  },
  finally: (word: unknown, name: string) => oneOf(word, name, FINALLY),
};

export const policy = (value: unknown, argument: string): RawRecoverability => options(value, argument, POLICY);

/** The options that `handleSync` takes too. */
export const BATCHING = { top: (value: unknown, name: string): number => whole(value, name, 1), acrossKeys: flag };

/** Refuses `acrossKeys` if the handler is `replay`. */
export function checkAcrossKeys(handler: unknown, acrossKeys: boolean | undefined): void {
  if (acrossKeys && replayOf(handler) !== undefined) {
    throw invalid("acrossKeys", "can't be used with `replay`, which sends one request for each message. Write a handler that sends the whole batch, or raise `maxReaders`");
  }
}

export function activationSettings(given: unknown, handler: unknown): Settings {
  const misplaced = Object.keys(POLICY).find((name) => Object.hasOwn(given ?? {}, name));
  if (misplaced !== undefined) throw invalid(misplaced, `belongs in \`recoverability\`: pass { recoverability: { ${misplaced}: … } }`);
  const { maxReaders = 1, acrossKeys = false, top = acrossKeys ? BATCH : 1, handlerTimeout, recoverability = {}, signal } = options(given, "options", {
    maxReaders: readers,
    ...BATCHING,
    handlerTimeout: timeLimit,
    recoverability: policy,
    signal: abortSignal,
  });
  checkAcrossKeys(handler, acrossKeys);
  return { maxReaders, top: replayOf(handler) === undefined ? top : 1, acrossKeys, handlerTimeout, policy: recoverability, signal };
}
