// Keeps what the views answered in one read of a `watch`. After a progress event the read runs on those answers, and needs no storage transaction.
import type { Views } from "../types/broker.js";
import type { Rows } from "../types/messages.js";
import { safely } from "../util/errors.js";

/** By view, arguments and the way in which the rows were read. */
export type Answers = Map<string, unknown>;

const LISTS = ["select", "pending", "outcomes", "conversations", "transmissionQueue", "archive", "groups", "failed"] as const;
const VALUES = ["count", "queues", "stats"] as const;

/** The application may sort a list or change a row, so it gets a copy. Bodies are shared. */
function copy<T>(answer: T): T {
  if (Array.isArray(answer)) return answer.map(copy) as T;
  return typeof answer === "object" && answer !== null ? { ...answer } : answer;
}

/** Arguments that JSON can't write are never found again. Of a conversation or a message, only the handle counts. */
function keyOf(call: unknown[]): string {
  return safely(() => JSON.stringify(call, (_, value) => value?.handle ?? value?.conversationHandle ?? value)) ?? String(Math.random());
}

/** The same views. They add their answers to `answers`, and take those of `earlier` instead of reading again. */
export function remembering(views: Views, answers: Answers, earlier: Answers | undefined): Views {
  const answer = async <T>(key: string, ask: () => Promise<T>): Promise<T> => {
    const value = earlier?.has(key) ? earlier.get(key) as T : await ask();
    answers.set(key, value);
    return copy(value);
  };
  const list = (key: string, rows: Rows<unknown>): Rows<unknown> => ({
    toArray: () => answer(key, () => rows.toArray()),
    first: () => answer(`first ${key}`, () => rows.first()),
    async *[Symbol.asyncIterator]() {
      const all: unknown[] = [];
      for await (const row of earlier?.get(key) as unknown[] | undefined ?? rows) {
        all.push(row);
        yield copy(row);
      }
      answers.set(key, all);
    },
  });
  const ask = <T>(name: keyof Views, given: unknown[]): T => Reflect.apply(views[name] as () => T, views, given);
  return {
    ...Object.fromEntries(LISTS.map((name) => [name, (...given: unknown[]) => list(keyOf([name, ...given]), ask(name, given))])),
    ...Object.fromEntries(VALUES.map((name) => [name, (...given: unknown[]) => answer(keyOf([name, ...given]), () => ask<Promise<unknown>>(name, given))])),
    conversation: (conversation) => views.conversation(conversation),
    get delayed() { return views.delayed; },
  } as Views;
}
