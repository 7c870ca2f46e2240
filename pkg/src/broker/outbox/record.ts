// Checks the arguments of `stage`, `stageSend`, `stageCancel` and `outbox.enqueue`, and makes the record.
import { enqueueOptions, sendOptions } from "../client/outgoing.js";
import { conversationHandle } from "../client/refs.js";
import { finiteMilliseconds, keyText, options, text } from "../../shared/check.js";
import { BrokerError, invalid, reading } from "../../shared/errors.js";
import { INSTANT, isNearNow } from "../../shared/instant.js";
import { check, KEY, NAME } from "../../shared/rules.js";
import { snapshot } from "../../shared/body/snapshot.js";
import { CANCEL, cancelTime, type StagedValue, stagedSend, stagedValue } from "../util/staged.js";
import type { RawEnqueue } from "../wasm/raw.js";

const MILLISECONDS_PER_SECOND = 1_000;

const HANDLE = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i;

function checkUnit(deliverAt = 0): void {
  if (isNearNow(deliverAt * MILLISECONDS_PER_SECOND)) throw invalid("deliverAt", `must be ${INSTANT}`);
}

/** The limits that `broker.enqueue` leaves to the engine. The relay would find them only after the application's commit. */
function checkLimits(queue: string, { key, dedupeId, dedupeWindow, deliverAt, after = [] }: RawEnqueue): void {
  check(queue, "queue", NAME);
  check(key ?? "", "key", KEY);
  check(dedupeId ?? "", "dedupeId", KEY);
  finiteMilliseconds(dedupeWindow ?? 0, "dedupeWindow");
  checkUnit(deliverAt);
  for (const [index, awaited] of after.entries()) {
    check(awaited.queue, `after[${index}].queue`, NAME);
    check(awaited.key, "after", KEY);
  }
}

export function cancelRecordOf(queue: unknown, filter: unknown): StagedValue {
  const { key } = reading(() => options(filter, "options", { key: keyText }));
  const record = recordOf(queue, undefined, { key: keyText(key, "key") });
  Object.assign(record.pocketBroker, { format: CANCEL, stagedAt: cancelTime(), action: "cancel" });
  return record;
}

export function recordOf(queue: unknown, body: unknown, given: unknown): StagedValue {
  const name = text(queue, "queue");
  const { raw, headers, signal } = reading(() => enqueueOptions(name, given, false));
  if (raw.repeat !== undefined)
    throw invalid("repeat", "can't be staged. Enqueue the series itself, at every start of the app");
  checkLimits(name, raw);
  signal?.throwIfAborted();
  const { after = [], ...others } = raw;
  // An older relay would refuse even an empty list.
  const stored = { ...others, ...(headers && { headers }), ...(after.length > 0 && { after }) };
  return stagedValue(name, cloned(body), given ? stored : undefined);
}

export function sendRecordOf(to: unknown, messageType: unknown, body: unknown, given: unknown): StagedValue {
  const [handle, { when, headers, signal }] = reading(() => [conversationHandle(to), sendOptions(given)] as const);
  if (!HANDLE.test(handle)) throw invalid("conversation", "is not the handle of a conversation, which is a UUID");
  check(text(messageType, "messageType"), "messageType", NAME);
  checkUnit(when?.deliverAt);
  signal?.throwIfAborted();
  return stagedSend(handle.toLowerCase(), messageType as string, cloned(body), { ...when, headers });
}

/** Dexie, or an outbox that reconnects, writes the record after the caller may have changed the body. */
function cloned(body: unknown): unknown {
  try {
    // The array makes it throw where Chromium gives null for a clone that it could not build.
    return structuredClone([snapshot(body, "body")])[0];
  } catch (cause) {
    throw cause instanceof BrokerError
      ? cause
      : new BrokerError(
          "NotCloneable",
          `\`body\` can't be stored (${cause}). For a Request, pass \`await toStoredRequest(request)\`.`,
          { cause },
        );
  }
}
