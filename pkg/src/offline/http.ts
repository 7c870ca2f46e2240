/**
 * Messages and requests over HTTP.
 *
 * @packageDocumentation
 */
import { checked } from "../broker/add-on.js";
import { envelopeTransport } from "./http/envelope.js";
import { transportOptions } from "./http/options.js";
import { plainTransport } from "./http/plain.js";
import { toStoredRequest as storeRequest } from "../shared/request/to-stored-request.js";
import type { HttpTransportOptions } from "./types/http.js";
import type { Transport } from "../broker/index.js";

export { fetchBatch } from "./http/fetch-batch.js";
export { replay } from "./http/replay.js";
export { SignInRequired } from "./http/sign-in.js";
export type { HttpOptions, HttpTransportOptions, ReplayOptions, ReplayResult, Verdict } from "./types/http.js";
export type { StoredRequest } from "../shared/types/request.js";

/**
 * A request as data, to be stored: `enqueue(queue, await toStoredRequest(request))`. It is the function of `pocket-broker/outbox`, which lists what it keeps.
 * It leaves out credential headers, such as `Authorization`: return them from the option `headers` of `replay`. Calls for the same URL resolve in call order.
 *
 * Errors: InvalidArgument, also if a field of a JSON or form body has a password and the second argument is not `{ storePasswords: true }`.
 */
export const toStoredRequest: typeof storeRequest = (request, options) =>
  storeRequest(request, options).catch((error: unknown) => checked(() => { throw error; }));

/**
 * A transport that POSTs messages to an HTTP endpoint, for `broker.route`. With the plain protocol, answers mean what they mean for `replay`; docs/responses.md has the table.
 * Messages of a conversation go one after the other; at most four requests are under way at once to one origin, or four uploads and a small request, over all transports and `replay` of this page or worker.
 * Each request has an `Idempotency-Key`, the same at each attempt: by it the server does nothing twice.
 *
 * Errors: InvalidArgument.
 */
export function httpTransport(options: HttpTransportOptions): Transport {
  const settings = transportOptions(options);
  return settings.protocol === "plain" ? plainTransport(settings) : envelopeTransport(settings);
}
