// The kind of a value, without `instanceof`: that fails for values of another realm, such as an iframe or jsdom.

/** `Map` for a Map, of any realm. */
export function tagOf(value: unknown): string {
  return {}.toString.call(value).slice(8, -1);
}
