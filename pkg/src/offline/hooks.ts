// What the entries of offline HTTP pass each other. Each is a bundle of its own, so that a page downloads only those that it uses.
import { OFFLINE_HOOKS } from "../shared/symbols.js";
import type { OpenEngine } from "./fetch/host.js";
import type { FormsAdapter } from "./fetch/settings.js";
import type { Ruling } from "./http/verdict.js";
import type { FormsHook, Receipt, Submitted } from "./util/forms-hook.js";

/** Each member is on one kind of object. */
export interface OfflineHooks {
  /** On the options that `forms` returns. */
  readonly adapter?: FormsAdapter;
  /** On an offline fetch with those options. */
  readonly forms?: FormsHook | undefined;
  /** On an offline fetch: the error of the engine's last load. */
  readonly engineError?: unknown;
  /** On the offline fetch of `offlineSite`: the forms that were sent from the current page after its copy was made, oldest first. */
  missedForms?: () => Promise<Receipt[]>;
  /** On the `init` of a call by `offlineSite`. */
  readonly submitted?: Submitted;
  /** On a response that `forms` has judged, because `onResponse` can return only a verdict. */
  readonly ruling?: Ruling;
  /** On a broker that an offline fetch has opened. */
  readonly backlog?: Backlog;
  /** On `globalThis`. `handleSync` provides the engine, because a service worker can't call `import()`. */
  readonly openEngine?: OpenEngine;
}

/** The requests of an offline fetch, as `handleSync` sees them. */
export interface Backlog {
  /** Sends them until the signal aborts, and resolves with the number of those that could still go. */
  send(signal: AbortSignal, endsWaits: boolean): Promise<number>;
  /** Set by `handleSync`: whether the application's `open` still gives this broker. */
  isCurrent?: () => Promise<boolean>;
}

export const offlineHooksOf = (carrier: unknown): OfflineHooks =>
  (carrier as { [OFFLINE_HOOKS]?: OfflineHooks } | undefined)?.[OFFLINE_HOOKS] ?? {};

export const withOfflineHooks = <T extends object>(carrier: T, hooks: OfflineHooks): T =>
  Object.assign(carrier, { [OFFLINE_HOOKS]: hooks });
