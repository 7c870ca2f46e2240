// What a conversation waits for: a word for the lists, and a sentence for the timeline.
import { type Conversation, isOver, type Side } from "./conversations.js";
import { type FailureIndex, isOutgoing } from "./failures.js";
import { clockTime, counted, quoted, sentence, typeName } from "./format.js";
import type { Monitor } from "./monitor.js";

/** The most urgent first. "bad" and "warn" count as stuck. None is "good", because any wait may be too long. */
export const WAITS = {
  Failed: "bad",
  "On hold": "bad",
  Retrying: "warn",
  Error: "bad",
  "No route": "bad",
  "Peer gone": "bad",
  "Queue off": "bad",
  Paused: "warn",
  "No reader": "warn",
  "Not delivered": "warn",
  "Not ended": "warn",
  Blocked: "quiet",
  Running: "quiet",
  Unread: "quiet",
  Transmitting: "quiet",
  Delayed: "quiet",
  Timer: "quiet",
  "Other side": "quiet",
  "Nothing sent": "quiet",
  Empty: "quiet",
  "Ended by Error": "bad",
  Ended: "quiet",
} as const;

export type Wait = [word: keyof typeof WAITS, sentence: string];

const ENDED: Wait = ["Ended", "It has ended, and waits for nothing."];
const RANKS = Object.keys(WAITS);

export const isStuck = (word: Wait[0]): boolean => WAITS[word] !== "quiet";

/** The most urgent one. Of equals, the first. */
export function worst(waits: Wait[]): Wait {
  return waits.reduce((one, other) => (RANKS.indexOf(other[0]) < RANKS.indexOf(one[0]) ? other : one), ENDED);
}

/** The failed messages of these endpoints. A failed message outlives its endpoint, but can't return to it then. */
export function failureWaits(handles: string[], failures: FailureIndex, open: Side[] = []): Wait[] {
  const [first, ...others] = handles.flatMap((handle) => failures.byEndpoint.get(handle) ?? []);
  if (first === undefined) return [];
  const more = others.length === 0 ? "" : ` (and ${counted(others.length, "other")})`;
  const message = `${quoted(typeName(first.messageTypeName))}${more}`;
  const side = open.find(({ endpoint }) => endpoint.conversationHandle === first.failedAt);
  let text = `The message ${message} has failed, and can’t be retried because its side has ended`;
  if (side !== undefined) {
    const { service, farService } = side.endpoint;
    const what = isOutgoing(first) ? `could not be sent to ${quoted(farService)}` : `has failed at ${quoted(service)}`;
    text = `It waits for a retry of ${message}, which ${what}`;
  }
  return [["Failed", `${text}: ${sentence(first.exceptionMessage)}`]];
}

const errorClause = (code: unknown, description: unknown): string =>
  `the Error ${code}: ${sentence(String(description))}`;

/** `body` is that of an archived Error. */
export function endedBy(body: { code?: unknown; description?: unknown } | undefined): Wait {
  return ["Ended by Error", `It has ended, after ${errorClause(body?.code, body?.description)}`];
}

export function waitOf(conversation: Conversation, failures: FailureIndex, monitor: Monitor): Wait {
  return worst([
    ...failureWaits(conversation.handles, failures, conversation.sides),
    ...conversation.sides.flatMap((side) => [
      ...forReader(side, monitor),
      ...forTransmission(side, monitor),
      ...forTime(side, monitor),
      ofState(side, conversation),
    ]),
  ]);
}

function forReader(side: Side, { snapshot, peers }: Monitor): Wait[] {
  const name = `the queue ${quoted(side.queue ?? "")}`;
  const queue = snapshot?.queues.find((each) => each.name === side.queue);
  const cause = side.handling === null ? "." : `: ${sentence(side.handling.error)}`;
  if (side.isOnHold) return [["On hold", `It waits for a message on hold in ${name} to be retried${cause}`]];
  if (side.handling?.retryAt)
    return [["Retrying", `It waits for a retry in ${name} at ${clockTime(side.handling.retryAt)}${cause}`]];
  if (side.held > 0 || (side.ready > 0 && queue?.isReceiveEnabled === false))
    return [["Queue off", `It waits for ${name} to be switched on.`]];
  if (side.ready === 0) return [];
  if (side.isBlocked) return [["Blocked", "It waits for the messages that its next message names in “after”."]];
  if (side.isGroupLocked) return [["Running", `It waits for a running reader of ${name}, which holds its group.`]];
  const reader = `It waits for a reader of ${name}`;
  if (queue?.isActivationEnabled === false) return [["Paused", `${reader}, whose activation is paused.`]];
  if (!peers.isActivated(side.queue))
    return [["No reader", `${reader}, for which no open tab or worker reports a handler.`]];
  return [["Unread", `${reader}, which has ${counted(queue?.readers ?? 0, "running handler")}.`]];
}

function forTransmission({ endpoint, unsent, transmission, similarService }: Side, { peers }: Monitor): Wait[] {
  if (unsent === 0) return [];
  const target = quoted(endpoint.farService);
  if (!peers.hasRoute(endpoint.farService)) {
    const guess = similarService === null ? "" : ` Did you mean ${quoted(similarService)}?`;
    return [["No route", `It waits for a route to ${target}, which no open tab or worker reports.${guess}`]];
  }
  if (transmission === null) return [["Transmitting", `It waits for ${target} to acknowledge its messages.`]];
  const { retryAt, error } = transmission;
  const time = retryAt !== null && retryAt > Date.now() ? `at ${clockTime(retryAt)}` : "which is due or under way";
  return [["Not delivered", `It waits for another attempt to reach ${target}, ${time}: ${sentence(error)}`]];
}

/** What keeps a side's delayed messages back once they are due: a queue that is off can't store the copy that it retains. */
export function delayedObstacle(side: Side, { snapshot }: Monitor): string | undefined {
  const queue = snapshot?.queues.find(({ name }) => name === side.queue);
  if (queue === undefined || queue.isEnqueueEnabled || !queue.isRetentionEnabled) return undefined;
  return `It waits for the sender’s queue ${quoted(queue.name)} to be switched on, which has to retain a copy of what is sent.`;
}

function forTime(side: Side, monitor: Monitor): Wait[] {
  const {
    endpoint: { service, farService, dialogTimer },
    delayed,
  } = side;
  const obstacle = delayedObstacle(side, monitor);
  if (delayed > 0 && obstacle !== undefined) return [["Queue off", obstacle]];
  if (delayed > 0) return [["Delayed", `It waits for ${counted(delayed, "delayed message")} from ${quoted(service)}.`]];
  if (dialogTimer === null) return [];
  const timer = `a timer of ${quoted(service)} at ${clockTime(dialogTimer)}`;
  return [["Timer", `It waits for ${timer}, or for a message from ${quoted(farService)}.`]];
}

function ofState({ endpoint, error, early, unsent }: Side, { isLane, isLocal, sides }: Conversation): Wait {
  const own = quoted(endpoint.service);
  const far = quoted(endpoint.farService);
  if (isLane) return ["Empty", "It has no unread message. Pending lists those that are delayed or have failed."];
  if (isOver(endpoint)) return ENDED;
  if (endpoint.state === "ER") {
    const cause = error === null ? "an Error." : errorClause(...error);
    return ["Error", `It waits for ${own} to end its side, after ${cause}`];
  }
  if (endpoint.state === "DI") return ["Not ended", `It waits for ${own} to end its side, because ${far} has ended.`];
  if (endpoint.state === "SO") return ["Nothing sent", `It waits for ${own} to send the first message.`];
  if (isLocal && sides.length === 1 && unsent === 0)
    return [
      "Peer gone",
      `It waits for ${far}, whose side is gone without an EndDialog or an Error, and will never answer.`,
    ];
  if (early > 0) return ["Other side", `It waits for the other side, ${far}, to send a missing message again.`];
  if (!isLocal) return ["Other side", `It waits for the other side, ${far}, which is not in this broker.`];
  return ["Other side", `No message is unread, so each of ${own} and ${far} waits for the other side.`];
}
