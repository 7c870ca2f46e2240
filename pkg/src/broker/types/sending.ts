// What may be sent. S maps the message types that one side may send to their bodies; it is `any` where that is unknown.
import type { At, Initiates, IsAny, IsUntyped, NamesOf, OrExplain, QueuesWithBody, Section } from "./names.js";
import type { BeginDialog, EnqueueOptions, MessageId, OutgoingMessage, SendOptions } from "./verbs.js";

export type Side = "initiator" | "target";

/** A validator's input type, not its output type: bodies are stored as they were sent. */
type BodyFor<Validation> =
  Validation extends { readonly "~standard": infer Standard }
    ? "types" extends keyof Standard ? At<NonNullable<Standard["types"]>, "input"> : any
    : Validation extends "empty" ? undefined : any;

/** The body of the message type N: `BodyOf<typeof shop, "Order">`. */
export type BodyOf<D, N> = N extends keyof Section<D, "messageTypes"> ? BodyFor<Section<D, "messageTypes">[N]> : any;

/** The body that `enqueue` accepts for the queue Q: `QueueBodyOf<typeof shop, "mail">`. */
export type QueueBodyOf<D, Q> =
  IsUntyped<D> extends true ? unknown
  : Q extends QueuesWithBody<D> ? BodyFor<At<At<Section<D, "queues">, Q>, "body">>
  : unknown;

/** What one side of the contract C may send, as message type → body: `Sends<typeof shop, "Ordering", "initiator">`. */
export type Sends<D, C, By extends Side> =
  IsUntyped<D> extends true ? any
  : C extends "DEFAULT" ? Record<"DEFAULT", any>
  : { [N in TypesSentBy<At<Section<D, "contracts">, C>, By>]: BodyOf<D, N> };

type TypesSentBy<Contract, By, N = keyof Contract> =
  N extends keyof Contract & string ? Contract[N] extends Exclude<Side, By> ? never : N : never;

/** What may be sent on the conversation reference, or array of them, `To`. A plain string allows every message type. */
export type SendsOn<D, To> =
  IsUntyped<D> extends true ? any
  : IsAny<To> extends true ? AllSends<D>
  : To extends readonly (infer Each)[] ? SendsOnHandle<D, HandleIn<Each>>
  : SendsOnHandle<D, HandleIn<To>>;

type HandleIn<Ref> =
  Ref extends { readonly handle: infer H } ? H : Ref extends { readonly conversationHandle: infer H } ? H : Ref;
type SendsOnHandle<D, H> =
  H extends { readonly "~sends"?: infer S } ? unknown extends S ? AllSends<D> : S : AllSends<D>;
type AllSends<D> = { [N in NamesOf<D>["messageType"]]: BodyOf<D, N> };

/** The `messageType` argument. */
export type Sendable<S> =
  IsAny<S> extends true ? string
  : OrExplain<keyof S & string, "nothing may be sent here: the conversation has ended, or narrow by messageTypeName first">;

/** The arguments after the message type N. */
export type SendArguments<S, N> = BodyAndOptions<IsAny<S> extends true ? unknown : At<S, N>, SendOptions>;
/** The arguments after the queue Q. */
export type EnqueueArguments<D, Q, Options = EnqueueOptions> = BodyAndOptions<QueueBodyOf<D, Q>, Options>;

/** B is never after a wrong name. Accepting any body then keeps the error on the name. */
type BodyAndOptions<B, Options> =
  [B] extends [never] ? [body?: unknown, options?: Options | undefined]
  : undefined extends B ? [body?: B, options?: Options | undefined]
  : [body: B, options?: Options | undefined];

/** The result of `send`: one id per conversation. */
export type SentIds<To> = To extends readonly unknown[] ? IsAny<To> extends true ? any : MessageId[] : MessageId;

/** An element of the array that `sendMany` takes. */
export type Outgoing<S> = IsAny<S> extends true ? OutgoingMessage : OutgoingOfType<S, keyof S>;

type OutgoingOfType<S, N> =
  N extends keyof S
    ? & Pick<OutgoingMessage, "headers">
      & (N extends "DEFAULT" ? { messageType?: N } : { messageType: N })
      & (undefined extends S[N] ? { body?: S[N] } : { body: S[N] })
    : never;

/** The options of a dialog that the service `From` begins. `string & {}` allows remote services and keeps completion. */
export type DialogOptions<D, From extends string, C extends string> =
  IsUntyped<D> extends true ? BeginDialog
  : & BeginDialog<From, C, NamesOf<D>["service"] | (string & {})>
    & ("DEFAULT" extends Initiates<D, From> ? unknown : { contract: C });

/** The contract of a dialog that names none. */
export type DefaultContract<D, From> = Initiates<D, From> & ("DEFAULT" extends Initiates<D, From> ? "DEFAULT" : unknown);
