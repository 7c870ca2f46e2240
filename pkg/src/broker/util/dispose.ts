/** The key that `await using` calls. Compilers use the registered symbol where the browser has none. */
export const asyncDispose: typeof Symbol.asyncDispose = Symbol.asyncDispose ?? Symbol.for("Symbol.asyncDispose");
