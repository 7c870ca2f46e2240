// The members of the global `PocketBroker`, except `offlineSite`, which depends on where the wasm is.
export * from "../index.js";
export { createOfflineFetch, isQueued } from "../fetch.js";
export { forms, pageUser } from "../forms/forms.js";
export * from "../http.js";
export { openOutbox, stage, stageCancel, stageSend } from "../outbox.js";
export * from "../service-worker.js";
