// The `lastError` and `reason` of a pending message that waits for something other than its own failure.
import { destinationOf, EVERYWHERE } from "../hooks/attempts.js";
import { waiting } from "../util/reasons.js";
import { LEASE_MS } from "../wasm/generated.js";
import type { RawObstacles } from "../wasm/raw.js";
import type { PendingMessage } from "../types/pending.js";
import type { Stall } from "./hints/stalls.js";

const TURN = "Not sent yet: it waits for its turn behind other requests to the same origin.";
const LEASED = `Not handled yet: another tab holds the lock of its key. If that tab has closed, the lock ends within ${LEASE_MS / 1_000} s.`;

const STALLS: Record<Stall["of"], string> = {
  wait: "Its wait can't end while the storage is full.",
  result: "The attempt is over, but its result can't be stored yet.",
  queue: "Not handled yet: an error holds up the whole queue.",
};

export const pauseText = (destination: string): string =>
  `Not sent yet: ${destination === EVERYWHERE ? "a server" : destination} has asked for a pause (Retry-After).`;

export function waitReason(
  message: PendingMessage,
  obstacles: RawObstacles | undefined,
  stall: Stall | undefined,
): Pick<PendingMessage, "lastError" | "reason"> {
  const { lastError, blockedBy } = message;
  const general =
    (obstacles?.awaitsTurn ? TURN : offText(obstacles)) ?? (stall && `${STALLS[stall.of]} ${stall.error}`);
  if (general !== undefined)
    return lastError === null ? waiting(general) : { lastError: `${general} The last failure: ${lastError}` };
  if (obstacles === undefined || lastError !== null || blockedBy !== null) return { lastError };
  if (obstacles.isLeased) return waiting(LEASED);
  const origin = destinationOf(message);
  const paused = obstacles.paused.find((destination) => destination === origin || destination === EVERYWHERE);
  if (paused !== undefined) return { lastError: pauseText(paused), reason: { kind: "paused" } };
  const outage = obstacles.outages.find(({ destination }) => destination === origin || destination === EVERYWHERE);
  return outage ? { lastError: outage.reason, reason: { kind: "outage" } } : { lastError };
}

function offText(obstacles: RawObstacles | undefined): string | undefined {
  if (obstacles?.isOff) return 'The queue is off. To go on, call alterQueue with { status: "on" }.';
  return obstacles?.isActivationOff
    ? 'The queue\'s activation is off. To go on, call alterQueue with { activation: "on" }.'
    : undefined;
}
