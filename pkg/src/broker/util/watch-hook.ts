// What `watch` needs of a broker, beyond its public methods and events.

/** What a `changed` event does not show. */
export interface Particulars {
  /** The keys, handles, groups and ids that have changed, and the queues of delayed messages. Null: any may have. */
  readonly subjects: readonly string[] | null;
  /** The failed messages may have changed. */
  readonly failures: boolean;
}

export interface WatchHook {
  /** Undefined if the broker did not fire the event with this detail. */
  particulars(detail: object): Particulars | undefined;
  /** Resolves when a query whose read has just taken `cost` milliseconds may be read again. */
  rest(cost: number, isOutdated: boolean): Promise<void> | undefined;
}

export const WATCH: unique symbol = Symbol.for("pocket-broker/watch");

/** Makes a watch read again, because its query may have changed. It keeps a value for which `isSame` holds, and resolves with whether it did. */
export type Reread = (isSame: (one: unknown, other: unknown) => boolean) => Promise<boolean>;

export const REREAD: unique symbol = Symbol.for("pocket-broker/reread");
