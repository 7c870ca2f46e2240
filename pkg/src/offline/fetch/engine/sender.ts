// The handler of the queue: `replay`, with a check before each attempt, and with the answers that the entry has stored.
import { type BeforeAttempt, replayWith } from "../../http/replay.js";
import { type Broker, type Handler, type Message, RetryLater } from "../../../broker/index.js";
import type { StoredRequest } from "../../../shared/types/request.js";
import { shown } from "../../../shared/errors.js";
import { notYet, SIGNED_OUT, withReason } from "../../util/failures.js";
import { POLL } from "../cache.js";
import type { Host, Row } from "../host.js";
import { isFailed, isLeased, retried } from "../record.js";
import { supersede } from "../supersede.js";
import type { HandOver } from "./hand-over.js";
import { change } from "./reconcile.js";
import { offlineHooksOf } from "../../hooks.js";

export function sender(
  host: Host,
  broker: Broker,
  handOver: HandOver,
  pending: () => Promise<Row[]>,
  onAttempt: (id: string) => void,
): Handler<StoredRequest> {
  const { store } = host;
  /** The ids of requests whose answers are judged but may still be stored, as on a full disk. */
  const judged = new Set<string>();

  const checkUser = async (): Promise<void> => {
    if ((await store.isSignedOut()) || (await offlineHooksOf(broker).backlog?.isCurrent?.()) === false)
      throw notYet("signIn", SIGNED_OUT, POLL);
  };

  /** Why a message must not be sent now, if so. Usually that needs no read. */
  const obstacleTo = async (id: string): Promise<string | undefined> => {
    if (!store.cache.isCurrent(id)) await store.list();
    if (store.cache.get(id)?.phase !== "relayed") {
      await handOver.confirmLast();
      await store.list();
    }
    const record = store.cache.get(id);
    // A message that the application has enqueued on the broker itself may have no record yet, and is sent.
    if (record === undefined)
      return (await pending()).some(({ messageId }) => messageId === id) ? undefined : "It was cancelled.";
    if (!store.leases.hasEnded(record)) return "A tab is sending it without the engine.";
    if (record.failure === undefined) return undefined;
    // While it was failed, later calls of its key did not wait for it.
    if (isFailed(record)) await change(store, new Map([[id, retried(record)]]));
    const isKeyBusy = (await store.list()).some((other) => other.key === record.key && isLeased(other));
    return isKeyBusy ? "Not sent yet: another request of its key is being sent." : undefined;
  };

  const beforeAttempt: BeforeAttempt = async ({ messageId: id, headers }) => {
    onAttempt(id);
    const obstacle = await obstacleTo(id).catch((error: unknown) => shown(error).message);
    if (obstacle !== undefined) throw withReason("waiting", new RetryLater(POLL, obstacle));
    const { answer, isDone, serverFailures: earlierFailures, request: known } = store.cache.get(id) ?? {};
    // The user's retry of a failed request has to reach the server.
    if (answer === undefined || judged.has(id) || ("HttpStatus" in headers && !isDone))
      return { earlierFailures, known };
    // `onResponse` may act as the user.
    await checkUser();
    const discard = (): void => {
      judged.add(id);
      change(store, new Map([[id, { answer: undefined, lease: undefined }]])).catch(() => {});
    };
    return { earlier: { answer, discard }, earlierFailures, known };
  };

  const onReplace = ({ messageId, key, body }: Message<StoredRequest>): Promise<void> =>
    supersede(host, store.cache.get(messageId) ?? { order: Infinity, key, request: body });

  return replayWith(() => ({ ...host.settings, checkUser, presume: store.users.presume }), beforeAttempt, onReplace);
}
