// Ends back-offs before their time, in this broker and in all others of its database.
import { resumeEverywhere } from "../client/backoff.js";
import { openRaw, rethrowOf } from "../client/core.js";
import type { Owner } from "./activation.js";
import type { Routes } from "./routes.js";

/** Ends the back-offs of a queue. Call it after the commit, or an activation could read the stored pauses again. */
export function endBackoff({ activations }: Owner, instanceId: string, queue: string): void {
  for (const activation of activations) if (activation.queue === queue) activation.backlog.backoffs.retryNow();
  resumeEverywhere(instanceId, queue);
}

/** Ends every back-off and the waits of postponed messages, and in the queues `failedIn` those of failed messages too. */
export function endWaits({ core, activations }: Owner, routes: Routes, failedIn: readonly string[]): Promise<void> {
  const raw = openRaw(core);
  routes.resume();
  for (const { backlog } of activations) backlog.backoffs.resume();
  resumeEverywhere(raw.instanceId);
  return raw.resumeQueues(failedIn).catch(rethrowOf(core));
}
