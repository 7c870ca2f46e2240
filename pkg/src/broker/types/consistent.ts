// Checks definitions at compile time. Where a value is wrong, its expected type is a sentence for the compiler to print.
import type { Definitions, PriorityRule, QueueOptions, SentBy, ServiceOptions } from "./definitions.js";
import type { Declared, IsUntyped, NamesOf } from "./names.js";

/**
 * The definitions D if they are consistent. Otherwise a type that reports the mistake: an undefined name, a misspelled
 * option, or a contract that no initiator can use. Names are looked up in `All`.
 */
export type Consistent<D, All = D> = [D] extends [Expected<D, All>] ? D : Expected<D, All>;

/** An index, not a condition: the compiler then judges a type parameter by its constraint, so generic wrappers compile. */
type Expected<D, All> = [Definitions, Checked<D, All>][IsCheckable<D>];
type IsCheckable<D> = D extends unknown ? string extends Declared<D, "queues"> ? 0 : 1 : never;

type Checked<D, All> = {
  readonly [K in keyof D]:
    K extends "contracts" ? Contracts<D[K], All>
    : K extends "services" ? Services<D[K], All>
    : K extends "queues" ? KnownOptions<D[K], QueueOptions, "a queue">
    : K extends "priorities" ? KnownOptions<D[K], PriorityRule, "a priority">
    : K extends keyof Definitions ? unknown
    : `${K & string} is not a part of the definitions`;
};

/** The argument of `define`. An untyped broker may already have whatever the additions refer to. */
export type Additions<D, More> = IsUntyped<D> extends true ? Definitions : Consistent<More, D & More>;
/** The definitions after `define`. An untyped broker stays untyped. */
export type Extended<D, More> = IsUntyped<D> extends true ? any : D & More;

type Contracts<Given, All> = {
  readonly [C in keyof Given]: {
    readonly [N in keyof Given[C]]:
      string extends N ? SentBy
      : N extends NamesOf<All>["messageType"] | number ? Direction<Given[C][keyof Given[C]]>
      : `${N & string} is not among the messageTypes`;
  };
};

type Direction<Senders> =
  [Exclude<Senders, "target">] extends [never] ? "a contract needs a message type that its initiator may send" : SentBy;

type Services<Given, All> = {
  readonly [S in keyof Given]: {
    readonly [K in keyof Given[S]]:
      K extends "queue" ? NamesOf<All>["queue"]
      : K extends keyof ServiceOptions ? readonly NamesOf<All>["contract"][]
      : string extends K ? unknown
      : `${K & string} is not an option of a service`;
  };
};

type KnownOptions<Given, Options, What extends string> = {
  readonly [Name in keyof Given]: {
    readonly [K in keyof Given[Name]]:
      K extends keyof Options ? unknown : string extends K ? unknown : `${K & string} is not an option of ${What}`;
  };
};
