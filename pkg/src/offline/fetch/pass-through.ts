// Calls that are not queued. They go to the option `fetch`, which may call the global one, which may be this offline fetch.
import { tagOf } from "../../shared/tag.js";
import { targetOf } from "./match.js";

/** With so many equal calls under way, the option is taken to be calling itself. */
const MOST_NESTED = 16;

export function passThrough(option: typeof fetch | undefined, globalFetch: typeof fetch): typeof fetch {
  if (option === undefined) return globalFetch;
  const mark = Symbol();
  const running: string[] = [];
  let isCalling = false;
  return async (...call): Promise<Response> => {
    const isGlobal = globalThis.fetch !== globalFetch;
    const [input, init] = call;
    const target = JSON.stringify(targetOf(input, init));
    // Only the count shows a Request that the option has built after an `await`.
    const isLooping = isGlobal && running.filter((other) => other === target).length >= MOST_NESTED;
    if (isCalling || mark in Object(init) || isLooping) return globalFetch(...call);
    if (isGlobal && tagOf(init) !== "Request") call[1] = { ...init, [mark]: true } as RequestInit;
    const start = async (): Promise<Response> => option(...call);
    running.push(target);
    isCalling = true;
    const response = start();
    isCalling = false;
    return response.finally(() => running.splice(running.indexOf(target), 1));
  };
}

/** Says once that a write has failed without being queued, because no check of `match` can find every mistake in it. */
export function warningOfMisses(send: typeof fetch): typeof fetch {
  let hasWarned = false;
  return async (...call): Promise<Response> => {
    try {
      return await send(...call);
    } catch (error) {
      const { method, url, isWrite } = targetOf(call[0], call[1]);
      if (isWrite && error instanceof TypeError && !hasWarned) {
        hasWarned = true;
        console.warn(
          "pocket-broker: A write has failed and was not queued. If it should be, check `match`.",
          method,
          url,
        );
      }
      throw error;
    }
  };
}
