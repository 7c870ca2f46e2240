import type { Definitions, Handler, HandlerOf, NamesOf, Recoverability, RelaySource } from "../../broker/index.js";
import type { IsUntyped } from "../../broker/add-on.js";

/** Options of `handleSync`. */
export interface HandleSyncOptions<D extends Definitions = any> {
  /** The tag of the `sync` events to answer: that of `registerBackgroundSync`. Default "pocket-broker". */
  tag?: string;
  /** Queues to drain, by name, each with its handler, as for `drain`. Default: none. */
  queues?: IsUntyped<D> extends true ? Record<string, Handler> : { [Q in NamesOf<D>["queue"]]?: HandlerOf<D, Q> };
  /** As for `drain`, for all of `queues`. If pages set `finally`, give it here too. */
  recoverability?: Recoverability;
  /** As for `drain`, for all of `queues`. */
  top?: number;
  /** As for `drain`, for all of `queues`. For a queue whose handler is `replay`, call `handleSync` a second time. */
  acrossKeys?: boolean;
  /** A source as for `broker.relay`, or true for the store of `openOutbox`. The event fails if one of its records has to stay staged. The broker relays the stores that it knows anyway. Default false. */
  relay?: boolean | RelaySource;
}

/** Options of `registerBackgroundSync`. */
export interface BackgroundSyncOptions<D extends Definitions = any> {
  /** The tag to ask for: that of `handleSync`. Default "pocket-broker". */
  tag?: string;
  /** Queues whose waiting messages are to be handled by the worker, by name. Default: none. */
  queues?: readonly NamesOf<D>["queue"][];
}
