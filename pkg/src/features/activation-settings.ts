// What `activate` and `drain` are given beside the handler.
import { abortSignal, LONGEST_TIMER, milliseconds, oneOf, options, positiveMilliseconds, whole } from "../util/check.js";
import { invalid } from "../util/errors.js";
import type { RawRecoverability } from "../wasm/raw.js";

const FINALLY = ["error-queue", "retry-forever", "rollback", "hold"] as const;

/** What an activation is to do, read and checked. */
export interface Settings { maxReaders: number; top: number; handlerTimeout: number | undefined; policy: RawRecoverability; signal: AbortSignal | undefined }

const count = (retries: unknown, name: string): number => whole(retries, name, 0, 1_000_000);

/** Returns undefined for Infinity, which is no limit. */
function timeLimit(value: unknown, name: string): number | undefined {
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

export function activationSettings(given: unknown): Settings {
  const misplaced = Object.keys(POLICY).find((name) => Object.hasOwn(given ?? {}, name));
  if (misplaced !== undefined) throw invalid(misplaced, `belongs in \`recoverability\`: pass { recoverability: { ${misplaced}: … } }`);
  const { maxReaders = 1, top = 1, handlerTimeout, recoverability = {}, signal } = options(given, "options", {
    maxReaders: (value: unknown, name: string) => whole(value, name, 1, 32_767),
    top: (value: unknown, name: string) => whole(value, name, 1),
    handlerTimeout: timeLimit,
    recoverability: policy,
    signal: abortSignal,
  });
  return { maxReaders, top, handlerTimeout, policy: recoverability, signal };
}
