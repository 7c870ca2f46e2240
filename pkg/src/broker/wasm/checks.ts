// Compares the types that are written by hand with those of Rust. Only tsc reads this file. client/verbs.ts has the checks of its verbs.
// An assignment ignores surplus fields, so without it a renamed optional field would be dropped silently.
import type { Recoverability } from "../types/activation.js";
import type { Broker, OpenOptions } from "../types/broker.js";
import type { Definitions, PriorityRule, QueueOptions, ServiceChange, ServiceOptions } from "../types/definitions.js";
import type { DelayedDeliverySettings, DelayedFilter, TransactionMode } from "../types/delayed.js";
import type { BrokerErrorCode } from "../../shared/types/errors.js";
import type * as Messages from "../types/messages.js";
import type { OutcomeFilter } from "../types/outcomes.js";
import type { PendingFilter, PendingMessage } from "../types/pending.js";
import type { Acknowledgement, Delivery, MessageEnvelope } from "../types/transmission.js";
import type { FailureHeaders } from "../hooks/attempts.js";
import type { BrokerError } from "../../shared/errors.js";
import type * as Rust from "./generated.js";
import type * as Raw from "./raw.js";

/** Fails to compile unless its argument is `never`. The compiler's message names what differs. */
declare function none<_Difference extends never>(): void;
/** The same as a type, for a file that is bundled. */
export type None<Difference extends never> = Difference;

type Different<A, B> = Exclude<A, B> | Exclude<B, A>;
type Keys<T> = T extends unknown ? keyof T : never;
type RequiredKeys<T> = { [K in keyof T]-?: T extends Record<K, unknown> ? K : never }[keyof T];
/** The fields that only one side has, and those that Rust requires although they may be left out. */
export type Options<Given, Read> =
  Different<Keys<Given>, Keys<Read>> | Exclude<RequiredKeys<Read>, RequiredKeys<Given>>;
/** The fields that only one side has, and `From` if it is not assignable to `To`. */
export type Passed<From, To> = Different<Keys<From>, Keys<To>> | Exclude<From, To>;
type Filter<View extends "archive" | "conversations"> = NonNullable<Parameters<Broker[View]>[0]>;

none<Different<BrokerErrorCode, Rust.ErrorCode>>();
none<Different<Messages.ConversationState, Rust.State>>();
none<Different<Messages.Message["validation"], Rust.Validation>>();
none<Different<PendingMessage["state"], Rust.PendingState>>();
none<Different<TransactionMode, Rust.TransactionMode>>();

// Public options. client/ converts their values, which the compiler checks there.
none<Options<Definitions, Rust.Definitions>>();
none<Options<QueueOptions & Extract<QueueOptions["retention"], object>, Raw.RawQueueOptions>>();
none<Options<Omit<ServiceOptions, "initiates">, Rust.ServiceOptions>>();
none<Options<ServiceChange, Rust.ServiceChange>>();
none<Options<Filter<"archive">, Raw.RawArchiveFilter>>();
none<Options<Filter<"conversations">, Rust.EndpointFilter>>();
none<Options<Messages.FailedFilter, Raw.RawFailedFilter>>();
none<Options<PendingFilter, Raw.RawPendingFilter>>();
none<Options<OutcomeFilter, Rust.PendingFilter>>();
none<Options<DelayedFilter, Rust.DelayedFilter>>();

// Inputs that reach Rust unchanged.
none<Passed<PriorityRule, Rust.PriorityRule>>();
none<Passed<Recoverability, Rust.RawRecoverability>>();
none<Passed<Omit<DelayedDeliverySettings, "store">, Rust.DelayedSettings>>();
none<Passed<Pick<OpenOptions, "durability" | "storage" | "lockTimeout">, Omit<Rust.Settings, "delayed">>>();
none<Passed<FailureHeaders, Rust.FailureHeaders>>();
none<Passed<Raw.RawSendResult, Rust.RawSendResult>>();
none<Passed<Raw.RawGivenEnvelope, Rust.RawGivenEnvelope & Partial<Omit<Rust.RawBody, "size">>>>();
none<Passed<Omit<Extract<Raw.RawFetched, { problem: string }>, keyof Rust.RawBody>, Rust.RawFetched>>();
none<Passed<{ message: string; unrecoverable: boolean; cause: unknown }, Rust.Rejection>>();
none<Different<keyof Rust.RawAnswer, "results">>();
none<Exclude<keyof Rust.Received, keyof Rust.RawNotification>>();

// Optional fields that the package sets by spreading, where the compiler does not check their names.
none<
  Different<keyof Rust.Assessment, "applied" | "isServerFailure" | "hasTimedOut" | "isDeferral" | "outage" | "reason">
>();
none<Different<keyof Rust.RawReport, "sent" | "refusedSince" | "isFirm" | "jitter" | "headers">>();
none<Exclude<"after", keyof Rust.RawFailure>>();
none<Exclude<"problem", keyof Rust.RawReply>>();

// Results that reach the application unchanged.
none<Passed<Rust.Transmitted, Awaited<ReturnType<Broker["transmit"]>>>>();
none<Passed<Rust.ConversationGroup, Messages.ConversationGroup>>();
none<Passed<Rust.QueueInfo, Omit<Messages.QueueInfo, "readers">>>();
none<Passed<Rust.Acknowledgement, Omit<Acknowledgement, "v" | "kind">>>();
none<Passed<Rust.RawAwaited, PendingMessage["after"][number]>>();

// Results that the package spreads, which would pass a surplus field on.
none<Different<keyof Rust.Endpoint, keyof Messages.ConversationEndpoint>>();
none<Different<keyof Rust.RawStats | "activations", keyof Messages.BrokerStats>>();
none<
  Different<Exclude<keyof Rust.RawTransmissionRow, "id"> | "messageId", keyof Messages.TransmissionRow | "packing">
>();
none<
  Different<keyof Rust.RawEnvelope | "v" | "kind" | keyof Messages.EncodedBody, keyof MessageEnvelope | "packing">
>();
none<Different<Keys<Rust.RawDelivery>, Keys<Delivery>>>();

// Results that the package reads under another type.
none<Passed<Rust.Page<unknown>, Rust.RawPage>>();
none<Different<keyof Rust.RawError | "name" | "stack", keyof BrokerError>>();
