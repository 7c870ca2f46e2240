// All that offline HTTP, the inspector and NATS may import from the broker, apart from its public API in index.ts.
// `Hooks` is their interface to a running broker. The rest is copied into each bundle that uses it, and must have no state.
export type { ArchiveRow } from "./body/messages.js";
export { repeatOf } from "./body/series.js";
export { checked } from "./checked.js";
export { BATCHING, checkAcrossKeys, policy } from "./features/activation-settings.js";
export * from "./hooks/attempts.js";
export { AUTOMATIC_END } from "./hooks/automatic-end.js";
export * from "./hooks/hooks.js";
export type { Drop, Report } from "./hooks/report.js";
export type { IsUntyped } from "./types/names.js";
export { failureKind, reasonField } from "./util/reasons.js";
export type { Staged } from "./util/staged.js";
export { type InspectedConversation, LEASE_MS } from "./wasm/generated.js";
