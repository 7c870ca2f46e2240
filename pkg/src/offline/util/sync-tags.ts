/** The default tag of `sync` events. */
export const SYNC_TAG = "pocket-broker";

/**
 * Only a failed event is repeated, and until then Chromium ignores its tag, for 5 or 15 minutes. So a page also registers this tag if the
 * first one is taken. Its event never fails, and leaves the retries to the first.
 */
export const newWorkTag = (tag: string): string => `${tag}:new`;
