// Keeps what the views answered in one read of a `watch`. After a progress event the read runs on those answers, and needs no storage transaction.
// After a commit, a list of pending messages or outcomes is brought up to date instead of being read again.
import { listReaders } from "../client/rows.js";
import type { Views } from "../types/broker.js";
import type { PendingRows, Rows } from "../types/messages.js";
import { copied } from "../util/copy.js";
import { trackedRead } from "../util/direct-reads.js";
import { safely } from "../../shared/errors.js";

/** By view, arguments and the way in which the rows were read. */
export class Answers {
  readonly values = new Map<string, unknown>();
  /** Those that have a `ListReader`. */
  readonly lists = new Map<string, unknown>();
}

const LISTS = ["select", "outcomes", "conversations", "transmissionQueue", "archive", "groups", "failed"] as const;
const VALUES = ["count", "queues", "stats"] as const;

/** Arguments that JSON can't write are never found again. Of a conversation or a message, only the handle counts. */
function keyOf(call: unknown[]): string {
  return (
    safely(() => JSON.stringify(call, (_, value) => value?.handle ?? value?.conversationHandle ?? value)) ??
    String(Math.random())
  );
}

/** The same views. They add their answers to `answers`, and take those of `earlier` instead of reading again if they are current. */
export function remembering(views: Views, answers: Answers, earlier: Answers, isCurrent: boolean): Views {
  const known = isCurrent ? earlier.values : undefined;
  const answer = async <T>(key: string, ask: () => Promise<T>): Promise<T> => {
    const value = known?.has(key) ? (known.get(key) as T) : await ask();
    answers.values.set(key, value);
    // The application may sort a list or change a row.
    return copied(value);
  };
  const whole = async (key: string, rows: Rows<unknown>): Promise<unknown[]> => {
    const reader = listReaders.get(rows);
    if (reader === undefined) return answer(key, () => rows.toArray());
    const before = earlier.lists.get(key);
    const current = isCurrent && before !== undefined ? before : await reader.read(before);
    answers.lists.set(key, current);
    return reader.rows(current);
  };
  const list = (key: string, rows: Rows<unknown>): Rows<unknown> => ({
    toArray: () => whole(key, rows),
    first: () => answer(`first ${key}`, () => rows.first()),
    async *[Symbol.asyncIterator]() {
      const all: unknown[] = [];
      for await (const row of (known?.get(key) as unknown[] | undefined) ?? rows) {
        all.push(row);
        yield copied(row);
      }
      answers.values.set(key, all);
    },
  });
  const ask = <T>(name: keyof Views, given: unknown[]): T =>
    trackedRead(() => Reflect.apply(views[name] as () => T, views, given));
  return {
    ...Object.fromEntries(
      LISTS.map((name) => [name, (...given: unknown[]) => list(keyOf([name, ...given]), ask(name, given))]),
    ),
    ...Object.fromEntries(
      VALUES.map((name) => [
        name,
        (...given: unknown[]) => answer(keyOf([name, ...given]), () => ask<Promise<unknown>>(name, given)),
      ]),
    ),
    pending: (...given: unknown[]) => {
      const key = keyOf(["pending", ...given]);
      const rows = ask<PendingRows>("pending", given);
      return { ...list(key, rows), count: () => answer(`count ${key}`, () => rows.count()) };
    },
    conversation: (conversation) => trackedRead(() => views.conversation(conversation)),
    get delayed() {
      return trackedRead(() => views.delayed);
    },
  } as Views;
}
