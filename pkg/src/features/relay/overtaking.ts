// The records that may pass earlier ones of a blocked queue, because the queue may never get room without them.
import { type Core, openRaw } from "../../client/core.js";
import type { EnqueueOptions } from "../../types/verbs.js";
import { afterOf, keyOf, type Task } from "./batch.js";
import type { Entry } from "./source.js";

const nameOf = (queue: string, key: string | null | undefined): string => JSON.stringify([queue, key]);

/** A cancel does not wait for its blocked queue. This is a batch of the cancels, each right after the earlier records of its key, which it drops. */
export function cancelsIn(waiting: readonly Entry[]): Task[] {
  const earlier = new Map<string, Task[]>();
  return waiting.flatMap((entry): Task[] => {
    const name = nameOf(entry.staged.queue, keyOf(entry.staged));
    const dropped = earlier.get(name) ?? [];
    const isCancel = entry.staged.action === "cancel";
    earlier.set(name, isCancel ? [] : dropped);
    if (isCancel) return [...dropped, entry];
    dropped.push({ ...entry, step: "drop" });
    return [];
  });
}

/** The replacements of failed messages, whose dependents may be what fills the queue. None passes a record of its key, or one that it waits for. */
export async function repairsIn(core: Core, waiting: readonly Entry[]): Promise<Entry[]> {
  const earlier = new Set<string>();
  const replacements = waiting.filter(({ staged }): boolean => {
    const name = nameOf(staged.queue, keyOf(staged));
    const isReplacement = (staged.options as EnqueueOptions | undefined)?.replace === true;
    const mayPass =
      isReplacement && !earlier.has(name) && !afterOf(staged).some(({ queue, key }) => earlier.has(nameOf(queue, key)));
    earlier.add(name);
    return mayPass;
  });
  const failed = new Set<string>();
  for (const queue of new Set(replacements.map(({ staged }) => staged.queue))) {
    // If the queue can't be read, its records keep their order.
    const page = await openRaw(core)
      .pending(queue, { state: "failed" }, null, true)
      .catch(() => undefined);
    for (const { key } of page?.rows ?? []) failed.add(nameOf(queue, key));
  }
  return replacements.filter(({ staged }) => failed.has(nameOf(staged.queue, keyOf(staged))));
}
