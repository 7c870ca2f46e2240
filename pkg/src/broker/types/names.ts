// The names in a set of definitions, and how its services, contracts and queues are connected.
// Here and in the files that build on this one, D is the type of the definitions and Q the name of a queue.
import type { Definitions } from "./definitions.js";

export type IsAny<T> = 0 extends 1 & T ? true : false;
/** `T[K]`, or never if there is no such key. */
export type At<T, K> = K extends keyof T ? T[K] : never;
/** Replaces never with a sentence, which the compiler then prints in its error message. */
export type OrExplain<T, Sentence> = [T] extends [never] ? Sentence : T;

export type Section<D, K extends keyof Definitions> = K extends keyof D ? NonNullable<D[K]> : {};
export type Declared<D, K extends keyof Definitions> = `${Exclude<keyof Section<D, K>, symbol>}`;

/** A service's `queue`, or the elements of its `contracts` or `initiates`. Distributes over the service names S. */
type Option<D, S, K> = Elements<ValueOf<At<Section<D, "services">, S>, K>>;
type ValueOf<T, K> = T extends unknown ? At<T, K> : never;
type Elements<T> = Extract<T extends readonly (infer E)[] ? E : T, string>;

type EveryName<D> =
  | Declared<D, "messageTypes"> | Declared<D, "contracts"> | Declared<D, "queues"> | Declared<D, "services">
  | Option<D, Declared<D, "services">, "queue" | "contracts" | "initiates">;

/** True if nothing can be inferred: there are no definitions, or one of their names is only known to be a `string`. */
export type IsUntyped<D> =
  IsAny<D> extends true ? true
  : [EveryName<D>] extends [never] ? true
  : string extends EveryName<D> ? true
  : false;

type Known<D, Names> = IsUntyped<D> extends true ? string : Names & string;

/** The names in the definitions D as unions, such as `NamesOf<typeof shop>["queue"]`. All `string` for an untyped broker. */
export interface NamesOf<D> {
  /** The queues, including "error". */
  queue: Known<D, Declared<D, "queues"> | "error">;
  /** The message types, including "DEFAULT". */
  messageType: Known<D, Declared<D, "messageTypes"> | "DEFAULT">;
  /** The contracts, including "DEFAULT". */
  contract: Known<D, Declared<D, "contracts"> | "DEFAULT">;
  /** The services, without the implicit service of each queue. */
  service: Known<D, Declared<D, "services">>;
  /** The services that can begin a dialog, including the implicit services of untyped queues. */
  initiator: Known<D, OrExplain<Initiators<D> | UntypedQueues<D>, "no service in the definitions can begin a dialog">>;
  /** The queues that `enqueue` accepts: those that have a `body`, and those that no service uses. */
  lane: Known<D, OrExplain<QueuesWithBody<D> | UntypedQueues<D>, "to enqueue, give the queue a `body` in the definitions">>;
}

/** The contracts that the service S is a target of. */
export type Accepts<D, S> = Option<D, S, "contracts">;

/** The contracts that the service S can begin a dialog with. */
export type Initiates<D, S> =
  IsUntyped<D> extends true ? string
  : S extends Declared<D, "services">
    ? "initiates" extends keyof At<Section<D, "services">, S> ? Option<D, S, "initiates"> : ContractsInUse<D>
    : Declared<D, "contracts"> | "DEFAULT";

/** DEFAULT counts only where it is evidently used: its `any` body would otherwise end up in every queue's union. */
type ContractsInUse<D> =
  [Declared<D, "contracts">] extends [never] ? "DEFAULT" : Declared<D, "contracts"> | Accepts<D, Declared<D, "services">>;

type Initiators<D, S = Declared<D, "services">> = S extends unknown ? [Initiates<D, S>] extends [never] ? never : S : never;

export type ServicesOn<D, Q, S = Declared<D, "services">> =
  S extends unknown ? Q extends Option<D, S, "queue"> ? S : never : never;

export type QueuesWithBody<D, Q = Declared<D, "queues">> =
  Q extends keyof Section<D, "queues"> ? "body" extends keyof Section<D, "queues">[Q] ? Q : never : never;

/** Queues with neither a `body` nor a service: the definitions say nothing about their messages. */
export type UntypedQueues<D> =
  Exclude<Declared<D, "queues">, QueuesWithBody<D> | Option<D, Declared<D, "services">, "queue">>;
