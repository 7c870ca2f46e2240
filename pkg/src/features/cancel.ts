// `broker.cancel`, which also covers staged messages. The engine notes the call, so that no relay delivers what was staged before it
// (`src/rules/dependencies/cancel_calls.rs`). The staging stores that this broker knows are then searched, to count those messages and free their space.
import { type Core, openRaw, rethrowOf } from "../client/core.js";
import { deleteStagedBodies } from "../client/placeholders.js";
import type { RelaySource } from "../types/outbox.js";
import { fromRaw } from "../util/errors.js";
import { cancelTime } from "../util/staged.js";
import { within } from "../util/waiting.js";
import type { RawBroker, RawPendingFilter } from "../wasm/raw.js";
import { keyOf, type Task } from "./relay/batch.js";
import { Commits, OUTDATED } from "./relay/commits.js";
import { type Entry, isTooNew, type Position } from "./relay/source.js";

/** Milliseconds to wait for the application's database, whose transaction or upgrade may be waiting for this very call. */
const TIMEOUT = 2_000;
/** How many records are read at a time. */
const PAGE = 64;

export async function cancel(
  core: Core,
  sources: readonly RelaySource[],
  queue: string,
  filter: RawPendingFilter,
  running: boolean,
): Promise<number> {
  const { key, messageId, state } = filter;
  const at = cancelTime();
  const isMeant = ({ staged }: Entry): boolean =>
    staged.queue === queue &&
    staged.action === undefined &&
    staged.stagedAt < at &&
    (key === undefined || keyOf(staged) === key) &&
    (messageId === undefined || staged.messageId === messageId);

  const everywhere = async (raw: RawBroker): Promise<number> => {
    const inQueue = async (notedAt?: number): Promise<number> => {
      const count = await raw.cancelPending(queue, filter, running, notedAt);
      if (count > 0) await deleteStagedBodies(core, queue);
      return count;
    };
    // A staged message has no state yet.
    if (state !== undefined) return inQueue();
    // An id is noted only if its message is not in the queue.
    if (messageId !== undefined && (await inQueue()) > 0) return 1;
    // The first look may have made a running message's attempt its last, and a rejection would say that nothing has changed.
    const unlessRepeated = (error: unknown): number => {
      if (messageId !== undefined && fromRaw(error).code === "QuotaExceeded") return 0;
      throw error;
    };
    let count = await inQueue(at).catch(unlessRepeated);
    let mayBeRelayed = false;
    for (const source of sources) {
      // What can't be dropped now is dropped by its relay.
      const dropped = await within(TIMEOUT, dropStaged(core, source, isMeant)).catch(() => 0);
      mayBeRelayed ||= dropped !== undefined;
      count += dropped ?? 0;
    }
    // A relay may have been first.
    return mayBeRelayed ? count + (await raw.cancelStaged(queue, key, messageId, at).catch(() => 0)) : count;
  };
  return core.line.run(openRaw(core), everywhere).catch(rethrowOf(core));
}

/** Ends the chosen records as cancelled, and returns how many. Their receipts keep every relay from taking them. undefined: there is no such database. */
async function dropStaged(
  core: Core,
  names: RelaySource,
  isMeant: (entry: Entry) => boolean,
): Promise<number | undefined> {
  // Foreign records are the relay's to report.
  const commits = new Commits(core, names, (): void => {});
  try {
    for (;;) {
      try {
        await commits.deleteRelayed();
        const { taken } = await commits.commit(await dropsIn(commits, isMeant), new Map());
        // The receipts stay until a relay has deleted the records.
        await commits.deleteRelayed().catch((): void => {});
        return taken.size > 0 || commits.source.isConnected ? taken.size : undefined;
      } catch (error) {
        if (error !== OUTDATED) throw error;
      }
    }
  } finally {
    commits.source.disconnect();
  }
}

/** A record with a placeholder is in its queue already. */
async function dropsIn({ source, placeholders }: Commits, isMeant: (entry: Entry) => boolean): Promise<Task[]> {
  const drops: Task[] = [];
  for (let position: Position | undefined; ;) {
    const page = await source.read(position, PAGE);
    if (page === undefined) throw OUTDATED;
    for (const { key, staged } of page.entries) {
      if (!isTooNew(staged) && isMeant({ key, staged }) && !placeholders.some(([id]) => id === staged.messageId))
        drops.push({ key, staged: { ...staged, body: undefined }, step: "drop" });
      position = { after: key, anchor: { key, id: staged.messageId } };
    }
    if (page.isLast) return drops;
  }
}
