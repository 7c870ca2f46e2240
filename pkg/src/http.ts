/**
 * Messages and requests over HTTP.
 *
 * @packageDocumentation
 */
import { checked } from "./checked.js";
import { envelopeTransport } from "./http/envelope.js";
import { transportOptions } from "./http/options.js";
import { plainTransport } from "./http/plain.js";
import { toStoredRequest as store } from "./http/to-stored-request.js";
import type { HttpTransportOptions, StoredRequest } from "./types/http.js";
import type { Transport } from "./types/transmission.js";

export { fetchBatch } from "./http/fetch-batch.js";
export { replay } from "./http/replay.js";
export type { HttpOptions, HttpTransportOptions, ReplayOptions, ReplayResult, StoredRequest, Verdict } from "./types/http.js";

/**
 * A request as data, to be stored: `enqueue(queue, await toStoredRequest(request))`. It is the function of `pocket-broker/outbox`, with errors of the main entry's class.
 *
 * Errors: InvalidArgument.
 */
export function toStoredRequest(request: Request): Promise<StoredRequest> {
  return store(request).catch((error: unknown) => checked(() => { throw error; }));
}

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
