/**
 * The transactional outbox: stores messages without WebAssembly, in the same transaction as the application's own data. The broker finds them as
 * if they had been enqueued.
 *
 * To keep the engine out of the first load, import your definitions with `import type`, and load the engine later with `import()`. Or leave it to a
 * service worker that opens the broker with your definitions and calls `handleSync`. After staging, then call `registration.sync.register` with the tags
 * "pocket-broker" and "pocket-broker:new", because Chromium ignores one whose event has failed. If that fails, Background Sync is unavailable, so handle the queue in the page.
 *
 * This entry does not import the main one, so its errors are not instances of that `BrokerError` class. Use `isBrokerError`, or read `error.code`.
 *
 * @packageDocumentation
 */
export { toStoredRequest } from "../shared/request/to-stored-request.js";
export { openOutbox } from "./outbox/open.js";
export { stage, stageCancel, stageSend } from "./outbox/stage.js";
export type { StoredRequest } from "../shared/types/request.js";
export type { Outbox, OutboxOptions, StageArguments, StagingStore } from "./types/outbox.js";
