// Every registered symbol of the package. Its entries are separate bundles, so they can't share a `Symbol()` or a WeakMap.
// To pass something new between bundles, add a member to `Hooks` or `OfflineHooks`, not a symbol.

/** The key of `Hooks` (broker/hooks/hooks.ts). */
export const HOOKS: unique symbol = /* @__PURE__ */ Symbol.for("pocket-broker.hooks");

/** The key of `OfflineHooks` (offline/hooks.ts). */
export const OFFLINE_HOOKS: unique symbol = /* @__PURE__ */ Symbol.for("pocket-broker.offline-hooks");

// The crate, or another version of the package in the same page, reads the others. Their names must stay.

/** The key of the reason on an error. */
export const REASON: unique symbol = /* @__PURE__ */ Symbol.for("pocket-broker.reason");

/** Marks the `init` of an attempt. It is also the global of the running attempts. */
export const OWN_ATTEMPT: unique symbol = /* @__PURE__ */ Symbol.for("pocket-broker.own-attempt");

/** The global that says that `offlineSite` has started. Turbo and htmx run the scripts of a body again after each visit. */
export const SITE_STARTED: unique symbol = /* @__PURE__ */ Symbol.for("pocket-broker:site");

/** The global of the last staging time, as in `src/outbox/browser/record.rs`. */
export const STAGING_TIME: unique symbol = /* @__PURE__ */ Symbol.for("pocket-broker:staged");

/** The global of the observers of `stage`, as in `src/outbox/browser/wakes.rs`. */
export const STAGING_OBSERVERS: unique symbol = /* @__PURE__ */ Symbol.for("pocket-broker:relays");

/** The key that `await using` calls. Compilers use the registered symbol where the browser has none. */
export const asyncDispose: typeof Symbol.asyncDispose = Symbol.asyncDispose ?? Symbol.for("Symbol.asyncDispose");
