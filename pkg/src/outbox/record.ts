// Checks the arguments of `stage`, `stageCancel` and `outbox.enqueue`, and makes the record.
import { enqueueOptions } from "../client/outgoing.js";
import { finiteMilliseconds, keyText, options, text } from "../util/check.js";
import { BrokerError, invalid, reading } from "../util/errors.js";
import { INSTANT, isNearNow } from "../util/instant.js";
import { check, KEY, NAME } from "../util/rules.js";
import { snapshot } from "../util/snapshot.js";
import { CANCEL, cancelTime, type StagedValue, stagedValue } from "../util/staged.js";
import type { RawEnqueue } from "../wasm/raw.js";

const MILLISECONDS_PER_SECOND = 1_000;

/** The limits that `broker.enqueue` leaves to the engine. The relay would find them only after the application's commit. */
function checkLimits(queue: string, { key, dedupeId, dedupeWindow, deliverAt, after = [] }: RawEnqueue): void {
  check(queue, "queue", NAME);
  check(key ?? "", "key", KEY);
  check(dedupeId ?? "", "dedupeId", KEY);
  finiteMilliseconds(dedupeWindow ?? 0, "dedupeWindow");
  if (isNearNow((deliverAt ?? 0) * MILLISECONDS_PER_SECOND)) throw invalid("deliverAt", `must be ${INSTANT}`);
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
  checkLimits(name, raw);
  signal?.throwIfAborted();
  const { after = [], ...others } = raw;
  // An older relay would refuse even an empty list.
  const stored = { ...others, ...(headers && { headers }), ...(after.length > 0 && { after }) };
  try {
    // Dexie, or an outbox that reconnects, writes the record after the caller may have changed the body.
    // The array makes it throw where Chromium gives null for a clone that it could not build.
    return stagedValue(name, structuredClone([snapshot(body, "body")])[0], given ? stored : undefined);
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
