/**
 * The engine of the outbox: durable queues, handlers, conversations and message retention in the browser, on IndexedDB.
 *
 * Durations are in milliseconds; instants are taken as Date or epoch milliseconds and given as Date. Every rejection is a
 * {@link BrokerError}, except an abort (`signal.reason`, untouched) and what `work` of a transaction rejects with. A Broker's promise settles after the
 * commit; a Transaction's when the call is accepted.
 *
 * @packageDocumentation
 */
export { deleteBroker, openBroker } from "./open.js";
export { init } from "./wasm/load.js";
export { persistStorage } from "../shared/eviction.js";
export { defineBroker } from "./client/definitions.js";
export { type } from "./client/validation.js";
export { decodeBody, encodeBody } from "./body/encode.js";
export { BrokerError, isBrokerError } from "../shared/errors.js";
export { RetryLater, UnrecoverableError } from "./features/handlers.js";
export { MessageStatus } from "./body/messages.js";
export { SystemMessage } from "./types/messages.js";
export { saga } from "./features/saga/saga.js";
export { waitFor } from "./features/saga/steps.js";
export { watch } from "./features/watch.js";

export type { EncodedBody } from "./types/messages.js";
export type { BrokerErrorInit } from "../shared/errors.js";
export type { BrokerErrorCode } from "../shared/types/errors.js";
export type { Live } from "./types/live.js";
export type { Activation, ActivationOptions, Handler, HandlerOf, Recoverability } from "./types/activation.js";
export type { BodyCodec, Broker, Clock, OpenOptions, Transaction, Views, WasmSource } from "./types/broker.js";
export type { DropCause } from "./types/archive.js";
export type { BrokerEvents } from "./types/events.js";
export type { DelayedDeliverySettings, DelayedFilter, DelayedMessage, DelayedMessages, DelayedMessageStore, TransactionMode } from "./types/delayed.js";
export type { Definitions, PriorityRule, QueueOptions, SentBy, ServiceChange, ServiceOptions, StandardSchemaV1, Validation } from "./types/definitions.js";
export type { BrokerStats, ConversationEndpoint, ConversationGroup, ConversationState, FailedFilter, FailedMessage, Message, QueueInfo, RetainedFilter, RowFilter, PendingRows, Rows, TransmissionRow } from "./types/messages.js";
export type { NamesOf } from "./types/names.js";
export type { Relay, RelaySource } from "./types/outbox.js";
export type { Outcome, OutcomeFilter } from "./types/outcomes.js";
export type { Dependency, Key, PendingFilter, PendingMessage, Progress, Reason } from "./types/pending.js";
export type { Received, Retained, Selected, SystemMessages } from "./types/receiving.js";
export type { EndedRun, Run, RunEvent, RunState, Saga, SagaOptions, SagaRuns, SagaStep, StepContext, UndoContext, WaitOptions, WaitStep } from "./types/saga.js";
export type { BodyOf, QueueBodyOf, Sends } from "./types/sending.js";
export type { Acknowledgement, Delivery, Envelope, MessageEnvelope, Route, SendResult, Transport } from "./types/transmission.js";
export type {
  BeginDialog, Conversation, ConversationRef, EndOptions, EndResult, EnqueueOptions, GroupId, GroupRef, Handle, Instant, MessageId, OutgoingMessage, ReceiveOptions, Repeat, SendOptions, TimerOptions,
  Verbs,
} from "./types/verbs.js";
