// A page that enters Chromium's back/forward cache while it creates a database blocks that database for every other page.
import { safely } from "../util/errors.js";

/** A message evicts each cached page that has its channel open, so every opening ends those that are stuck. */
export function evictingStuckPages<T>(opening: Promise<T>): Promise<T> {
  const channel = safely(() => new BroadcastChannel("pocket-broker:opening"));
  channel?.postMessage(0);
  return opening.finally(() => channel?.close());
}
