// The members of the global `PocketBroker`, except `offlineSite`, which depends on where the wasm is.
export * from "../broker/index.js";
export { createOfflineFetch, isQueued } from "../offline/fetch.js";
export { forms, pageUser } from "../offline/forms/forms.js";
export * from "../offline/http.js";
export { openOutbox, stage, stageCancel, stageSend } from "../broker/outbox.js";
export * from "../offline/service-worker.js";
