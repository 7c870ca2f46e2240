// The handler of the queue: `replay`, with a check before each attempt, and with the late answers to direct attempts.
import { isServiceWorker } from "../../http/own-attempts.js";
import { replayWith } from "../../http/replay.js";
import type { ReplaySettings } from "../../http/settings.js";
import { RetryLater } from "../../index.js";
import type { Handler } from "../../types/activation.js";
import type { Broker } from "../../types/broker.js";
import type { StoredRequest } from "../../types/http.js";
import { shown } from "../../util/errors.js";
import { IS_CURRENT } from "../../util/fetch-hooks.js";
import { resultOf } from "../../util/indexed-db.js";
import type { Host, Row } from "../host.js";
import { isFailed, isLeased } from "../record.js";
import { POLL, recordWith } from "../store.js";
import type { HandOver } from "./hand-over.js";
import { change, retried } from "./reconcile.js";

export function sender(
  host: Host,
  broker: Broker,
  handOver: HandOver,
  pending: () => Promise<Row[]>,
): Handler<StoredRequest> {
  const { store, answers } = host;

  /** A service worker outlives a user's session, and would send with the next user's cookies. */
  const checkUser = async (): Promise<void> => {
    if (!isServiceWorker()) return;
    const isClosed = await store.database.transact("readonly", ({ state }) => resultOf(state.count("closed")));
    if (isClosed || (await Reflect.get(broker, IS_CURRENT)?.()) === false)
      throw new RetryLater(POLL, "Not sent yet: it waits for its user to sign in.");
  };

  /** Why a message must not be sent now, if so. */
  const obstacleTo = async (id: string): Promise<string | undefined> => {
    const [record, unconfirmed] =
      (await store.database.transact("readonly", (stores) =>
        Promise.all([recordWith(stores, id), resultOf(stores.unrelayed.count(id))]),
      )) ?? [];
    // A message that the application has enqueued on the broker itself may have no record yet, and is sent.
    if (record === undefined || unconfirmed) {
      await handOver.confirmLast();
      return (await pending()).some(({ messageId }) => messageId === id) ? undefined : "It was cancelled.";
    }
    if (record.failure === undefined) return undefined;
    // While it was failed, later calls of its key did not wait for it.
    if (isFailed(record)) await change(store, new Map([[id, retried(record)]]));
    const isKeyBusy = (await store.list()).some((other) => other.key === record.key && isLeased(other));
    return isKeyBusy ? "Not sent yet: another request of its key is being sent." : undefined;
  };

  return replayWith(({ messageId, headers }): ReplaySettings => {
    // Another tab has repeated it, and it has failed. The user's retry has to reach the server.
    if ("HttpStatus" in headers) answers.delete(messageId);
    const answer = answers.get(messageId);
    const settings: ReplaySettings =
      answer === undefined
        ? host.settings
        : {
            ...host.settings,
            request: undefined,
            headers: async (): Promise<Headers> => answer.sent,
            async fetch(): Promise<Response> {
              answers.delete(messageId);
              return answer.response;
            },
          };
    return {
      ...settings,
      // `replay` calls this first, and counts what it throws as "not sent".
      async headers(url, init): Promise<Headers> {
        const obstacle = await obstacleTo(messageId).catch((error: unknown) => shown(error).message);
        if (obstacle !== undefined) throw new RetryLater(POLL, obstacle);
        await checkUser();
        const given = await settings.headers(url, init);
        // The application's function may have waited for a sign-in.
        if (settings.fixedHeaders === undefined) await checkUser();
        return given;
      },
    };
  });
}
