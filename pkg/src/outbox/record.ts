// Checks the arguments of `stage`, `stageCancel` and `outbox.enqueue`, and makes the record.
// The checks of `client/outgoing.ts` would not fit this entry's size. The relay applies them too, so these only report mistakes early.
import { BrokerError, invalid } from "../util/errors.js";
import { epochOf, INSTANT, isNearNow } from "../util/instant.js";
import {
  asText,
  check,
  checkOptions,
  FLAG,
  isObject,
  isText,
  KEY,
  MILLISECONDS,
  NAME,
  type Rule,
} from "../util/rules.js";
import { snapshot } from "../util/snapshot.js";
import { CANCEL, cancelTime, MOST_DEPENDENCIES, type StagedValue, stagedValue } from "../util/staged.js";
import { tagOf } from "../util/tag.js";

const HEADER: Rule = [isText, "a string or a finite number", asText];
const QUEUE_AND_KEY: Rule = [
  (value) =>
    isObject(value) &&
    "queue" in (value as object) &&
    Object.keys(value as object).every((name) => name === "queue" || name === "key"),
  "a key or { queue, key }",
];
const DURATION: Rule = [
  (value) => value !== Infinity && MILLISECONDS[0](value),
  "a finite duration in milliseconds from 0 on",
];
const ENQUEUE: Record<string, Rule> = {
  key: KEY,
  replace: FLAG,
  ordered: FLAG,
  delay: DURATION,
  deliverAt: [(value) => Number.isFinite(value) && !isNearNow((value as number) * 1_000), INSTANT, epochOf],
  timeToLive: MILLISECONDS,
  dedupeId: KEY,
  dedupeWindow: DURATION,
  priority: [
    (value) => Number.isInteger(value) && (value as number) > 0 && (value as number) <= 10,
    "a whole number from 1 to 10",
  ],
  headers: [
    isObject,
    "an object of strings or finite numbers",
    (value) =>
      isObject(value) &&
      Object.fromEntries(
        Object.entries(value as object).map(([name, text]) => [
          name,
          check(text, `headers[${JSON.stringify(name)}]`, HEADER),
        ]),
      ),
  ],
  after: [(value) => !Array.isArray(value) || value.length <= MOST_DEPENDENCIES, `at most ${MOST_DEPENDENCIES} keys`],
  signal: [(value) => tagOf(value) === "AbortSignal", "an AbortSignal"],
};

function dependency(given: unknown, argument: string, own: unknown): object {
  if (isText(given) || typeof given === "number") return { queue: own, key: check(given, argument, KEY) };
  const { queue, key } = check(given, argument, QUEUE_AND_KEY) as Record<string, unknown>;
  return { queue: check(queue, `${argument}.queue`, NAME), key: check(key, `${argument}.key`, KEY) };
}

/** The option `after` of a message for the queue `own`. */
function dependencies(after: unknown, own: unknown): object[] {
  return Array.isArray(after)
    ? Array.from(after, (each, index) => dependency(each, `after[${index}]`, own))
    : [dependency(after, "after", own)];
}

export function cancelRecordOf(queue: unknown, filter: unknown): StagedValue {
  const record = recordOf(queue, undefined, { key: check(checkOptions(filter, { key: KEY })["key"], "key", KEY) });
  Object.assign(record.pocketBroker, { format: CANCEL, stagedAt: cancelTime(), action: "cancel" });
  return record;
}

export function recordOf(queue: unknown, body: unknown, given: unknown): StagedValue {
  check(queue, "queue", NAME);
  const { signal, after = [], ...options } = checkOptions(given, ENQUEUE);
  const awaited = dependencies(after, queue);
  // An older relay would refuse even an empty list.
  if (awaited.length > 0) options["after"] = awaited;
  (signal as AbortSignal | undefined)?.throwIfAborted();
  if (options["replace"] && options["key"] === undefined) throw invalid("replace", "needs `key`");
  if (options["ordered"] === false && options["key"] !== undefined)
    throw invalid("key", "and `ordered: false` exclude each other");
  if (options["delay"] !== undefined && options["deliverAt"] !== undefined)
    throw invalid("deliverAt", "and `delay` exclude each other");
  try {
    // Dexie, or an outbox that reconnects, writes the record after the caller may have changed the body.
    // The array makes it throw where Chromium gives null for a clone that it could not build.
    return stagedValue(queue as string, structuredClone([snapshot(body, "body")])[0], given ? options : undefined);
  } catch (cause) {
    throw cause instanceof BrokerError
      ? cause
      : new BrokerError(
          "NotCloneable",
          `\`body\` can't be stored: ${cause} For a Request, pass \`await toStoredRequest(request)\`.`,
          { cause },
        );
  }
}
