/**
 * A drop-in `fetch` whose writes survive being offline. It loads the engine only when a queued request needs it.
 *
 * This entry does not import the main one, so its errors are not instances of that `BrokerError` class. Read `error.code`.
 *
 * @packageDocumentation
 */
import { create } from "./fetch/create.js";
import { openEngine } from "./fetch/engine/open.js";
import type { OfflineFetch, OfflineFetchOptions } from "./types/fetch.js";

export { isQueued } from "./http/queued.js";
export { SignInRequired } from "./http/sign-in.js";
export type { OfflineFetch, OfflineFetchOptions } from "./types/fetch.js";
export type { StoredRequest } from "../shared/types/request.js";
export type { Live } from "../broker/index.js";
export type { PendingFilter, PendingMessage } from "../broker/index.js";

// The classic script uses this function. The module entries have their own, in entries/fetch-*.ts.

/**
 * Creates a `fetch` that stores each matching write before it sends it, and queues it if the server can't be reached.
 * A second call with the same name returns the same object, which then uses the new options. On a server, its `fetch` is the plain one.
 *
 * Errors: InvalidArgument.
 * @param name The name of the broker. If users sign in, give each their own.
 */
export function createOfflineFetch(name: string, options: OfflineFetchOptions): OfflineFetch {
  return create(name, options, openEngine);
}
