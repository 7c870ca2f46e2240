// After a write has succeeded, marks the older requests that would undo it.
import { isWrite, SUPERSEDED, supersedes } from "../http/superseded.js";
import { askedBy, decide } from "../http/verdict.js";
import type { Attempted } from "./attempt.js";
import type { Host } from "./host.js";
import { awaitsEngine, type Listed, type RequestRecord } from "./record.js";

export const AS_SUPERSEDED = { lastError: SUPERSEDED, reason: { kind: "superseded" } } as const;

/** `order` is Infinity for a write that was not stored. */
type Newer = Pick<RequestRecord, "order" | "key" | "request">;

/** An older request of the same key has failed or was overtaken, although its record may not say so yet. */
async function olderThan({ store, firstRead }: Host, { order, key, request }: Newer): Promise<Listed[]> {
  if (!isWrite(request)) return [];
  await firstRead;
  return store.cache.records.filter(
    (older) => older.order < order && (older.failure || older.key === key) && supersedes(request, older.request),
  );
}

/** Call it before the newer request is removed, so that a tab which dies in between repeats both. */
export async function supersede(host: Host, newer: Newer): Promise<void> {
  const older = await olderThan(host, newer);
  const ids = older.map(({ id }) => id);
  const idle = new Set(older.filter(awaitsEngine).map(({ id }) => id));
  await host.store.amend("strict", ids, ({ id, request, failure = {} }) => ({
    request: { ...request, superseded: true },
    // The engine fails one that it has, at its next attempt.
    ...(idle.has(id) && { ...AS_SUPERSEDED, lane: undefined, failure }),
  }));
}

/** The same for an answer that the caller gets, which nothing else judges. Never rejects. */
export async function supersedeIfDone(host: Host, newer: Newer, answer: Attempted["answer"]): Promise<void> {
  if (!answer?.response.ok || (await olderThan(host, newer)).length === 0) return;
  const { response, call } = answer;
  const known = { wantsNoAnswer: false, isRepeated: false, refusedFor: 0 };
  try {
    const asked = await askedBy(call, response, host.settings.isFetchGiven, known);
    if ((await decide({ response, cut(): void {} }, asked)).verdict === "done") await supersede(host, newer);
  } catch {
    // The caller must get its answer, also if the body breaks off or the disk is full.
  }
}
