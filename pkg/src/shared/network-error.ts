import { withName } from "./errors.js";

/** Whether `fetch` rejected for the network, in Chromium, Firefox, WebKit or Node. That error has no code. */
export const isNetworkError = (cause: unknown): boolean =>
  /^TypeError: (Failed to fetch|NetworkError|Load failed|fetch failed)/.test(withName(cause));
