// What may arrive. R and S map the message types that one side receives and sends to their bodies.
// B is the body type that the caller has named, as in `receive<Order>(…)`; it is never if the caller has named none.
import type { Message, SystemMessage } from "./messages.js";
import type { Accepts, Initiates, IsAny, IsUntyped, QueuesWithBody, ServicesOn, UntypedQueues } from "./names.js";
import type { QueueBodyOf, Sends, Side } from "./sending.js";

/** The default of B. */
export type Inferred<D> = IsUntyped<D> extends true ? any : never;

/** Without NoInfer, annotating the variable that takes the result would override the definitions. */
type UnlessNamed<B, Messages> = [B] extends [never] ? Messages : Message<NoInfer<B>>;

/**
 * A message received from the queue Q: `Received<typeof shop, "kitchen">`. A union to narrow by `messageTypeName`, which
 * includes the system messages if a service uses the queue. B replaces the inferred bodies.
 */
export type Received<D, Q, B = Inferred<D>> = IsUntyped<D> extends true ? Message<B> : UnlessNamed<B, Arriving<D, Q>>;

/** A row of the queue Q: a {@link Received} message, or the retained copy of one that the queue's services sent. */
export type Selected<D, Q, B = Inferred<D>> =
  IsUntyped<D> extends true ? Message<B> : UnlessNamed<B, Arriving<D, Q> | Copies<SentFrom<D, EndpointsOn<D, Q>>>>;

/** A row of `tx.retained`: one of any queue that is defined with `retention`. A union to narrow by `status` and `messageTypeName`. */
export type Retained<D, B = Inferred<D>> =
  IsUntyped<D> extends true ? Message<B> : UnlessNamed<B, RetainedOn<D, Retaining<D>>>;

type RetainedOn<D, Q> = [Q] extends [never] ? Message : ByStatus<Arriving<D, Q>, Copies<SentFrom<D, EndpointsOn<D, Q>>>>;

/** An untyped queue's `Message` stands for what it sends too. */
type ByStatus<In, Out> =
  | (In extends Message ? (string extends In["messageTypeName"] ? In : In & { status: 0 }) : never)
  | (Out & { status: 3 });

type Retaining<D> = D extends { queues: infer Queues }
  ? { [Q in keyof Queues]: Queues[Q] extends { retention: true | object } ? Q : never }[keyof Queues]
  : never;

/** A message received on one conversation. */
export type ReceivedOn<S, R, B> = IsAny<R> extends true ? Message<B> : UnlessNamed<B, MessagesOf<R, S> | SystemMessages<S>>;

/** The result of `request` for the contract C. The dialog has ended by then, so it cannot be answered. */
export type Reply<D, C> = IsUntyped<D> extends true ? Message : MessagesOf<Sends<D, C, "target">, {}>;

/** The broker's own messages. Nothing can be sent after EndDialog or Error; a DialogTimer may be answered with S. */
export type SystemMessages<S = any> =
  | Message<undefined, typeof SystemMessage.EndDialog, {}>
  | Message<{
    /** Positive if the far side chose it, negative if the broker did. */
    code: number;
    /** What went wrong. */
    description: string;
  }, typeof SystemMessage.Error, {}>
  | Message<{
    /** The timer's name. */
    name: string;
    /** The body that the timer was set with. */
    body: any;
  } | undefined, typeof SystemMessage.DialogTimer, S>;

type Arriving<D, Q> =
  Q extends "error" | UntypedQueues<D> ? Message : Enqueued<D, Q> | ArrivingAt<D, EndpointsOn<D, Q>>;

type Enqueued<D, Q> = Q extends QueuesWithBody<D> ? Message<QueueBodyOf<D, Q>, "DEFAULT", {}> : never;

/** A timer does not say which kind of endpoint it belongs to, so it may be answered with what any of them sends. */
type ArrivingAt<D, Endpoints> =
  [Endpoints] extends [never] ? never : SentTo<D, Endpoints> | SystemMessages<Intersection<SentFrom<D, Endpoints>>>;

/** The kinds of conversation endpoint on a queue, as a union of [contract, side]. */
type EndpointsOn<D, Q> =
  | Endpoint<Accepts<D, ServicesOn<D, Q>>, "target">
  | Endpoint<Initiates<D, ServicesOn<D, Q>>, "initiator">;
type Endpoint<C, Own> = C extends string ? [C, Own] : never;

type SentFrom<D, E> = E extends [infer C, infer Own extends Side] ? Sends<D, C, Own> : never;
type SentTo<D, E> =
  E extends [infer C, infer Own extends Side] ? MessagesOf<Sends<D, C, Exclude<Side, Own>>, Sends<D, C, Own>> : never;

type MessagesOf<R, S> = R extends unknown ? { [N in keyof R & string]: Message<R[N], N, S> }[keyof R & string] : never;
type Copies<S> = S extends unknown ? MessagesOf<S, S> : never;
type Intersection<Union> =
  (Union extends unknown ? (each: Union) => void : never) extends (all: infer All) => void ? All : never;
