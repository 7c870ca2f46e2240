/**
 * The transactional outbox: stores messages without WebAssembly, in the same transaction as the application's own data. `broker.relay` moves them into
 * their queues.
 *
 * This entry does not import the main one, so its errors are not instances of that `BrokerError` class. Use `isBrokerError`, or read `error.code`.
 *
 * @packageDocumentation
 */
export { toStoredRequest } from "./http/to-stored-request.js";
export { openOutbox } from "./outbox/open.js";
export { stage, stageCancel } from "./outbox/stage.js";
export type { StoredRequest } from "./types/http.js";
export type { Outbox, OutboxOptions, StageArguments, StagingStore } from "./types/outbox.js";
