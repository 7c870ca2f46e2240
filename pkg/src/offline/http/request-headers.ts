// The headers of a Request that the option `request` of `replay` returns. One that it has left out is added; one that it has removed is not.
// If that Request has another URL or method, the `headers` function runs again for it. A function without a parameter runs again only for
// another origin.
import { withhold } from "./authorize.js";
import { KEY_HEADER } from "./key.js";
import type { ReplaySettings } from "./settings.js";

/** A Request that was written from scratch often has these in common with the original. */
const COMMON = ["accept", "content-type"];

/**
 * Call it before the callback gets `original`. `given` is what the option `headers` has put there.
 * Returns the function that gives the headers to send with the callback's Request, and the result of `withhold`.
 */
export function trackHeaders(
  original: Request,
  given: Headers,
  settings: ReplaySettings,
): (returned: Request) => Promise<[Headers, hint: string | undefined]> {
  const before = new Headers(original.headers);
  const wereListed = watchListing(original.headers);
  return async (returned): Promise<[Headers, string | undefined]> => {
    const { url, method } = returned;
    const headers = new Headers(returned.headers);
    const isElsewhere = new URL(url).origin !== new URL(original.url).origin;
    const kept = [...before].filter(([name, value]) => headers.get(name) === value).map(([name]) => name);
    // A delete from a copy of the headers can't be observed, so whatever a copy lacks counts as removed.
    const isCopy =
      kept.includes(KEY_HEADER) || (wereListed() && (isElsewhere || kept.some((name) => !COMMON.includes(name))));
    const removed = [...before.keys()].filter((name) => !headers.has(name) && (isCopy || !original.headers.has(name)));

    let added = given;
    let hint: string | undefined;
    if (isElsewhere || (settings.headersTakeRequest && (url !== original.url || method !== original.method))) {
      // The option gave these for another request.
      for (const name of kept) if (given.has(name) && name !== KEY_HEADER) headers.delete(name);
      added = await settings.headers(url, { method, headers });
      hint = withhold(added, url, settings);
    }
    for (const [name, value] of [...[...before].filter(([each]) => each === KEY_HEADER), ...added]) {
      if (!headers.has(name) && !removed.includes(name)) headers.set(name, value);
    }
    return [headers, hint];
  };
}

/** Returns a function that says whether anything has iterated over the headers, as `new Headers(headers)` does. */
function watchListing(headers: Headers): () => boolean {
  let isListed = false;
  for (const name of [Symbol.iterator, "entries", "keys", "forEach"] as const) {
    const list = headers[name];
    const value = (...given: unknown[]): unknown => {
      isListed = true;
      return Reflect.apply(list, headers, given);
    };
    Object.defineProperty(headers, name, { value, configurable: true, writable: true });
  }
  return () => isListed;
}
