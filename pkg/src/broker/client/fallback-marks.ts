// A request is marked as in flight before it is sent, so that it keeps its idempotency key if its tab dies. When the database is too full for
// that mark, it goes to localStorage, which has a quota of its own. Workers have no localStorage.
import { itemsWith, removeItem, withStorage } from "../../shared/local-storage.js";

const PREFIX = "pocket-broker-sent:";

const countOf = (messageId: string): number =>
  Number(withStorage((storage) => storage.getItem(PREFIX + messageId))) || 0;

/** The marks of a message are counted, because attempts overlap after a takeover. */
export const fallbackMarks = {
  has: (messageId: string): boolean => countOf(messageId) > 0,
  add: (messageId: string, count: 1 | -1): void =>
    withStorage((storage) => {
      const sum = countOf(messageId) + count;
      if (sum > 0) storage.setItem(PREFIX + messageId, String(sum));
      else storage.removeItem(PREFIX + messageId);
    }),
  delete: (messageId: string): void => removeItem(PREFIX + messageId),
  all: (): string[] => itemsWith(PREFIX).map((key) => key.slice(PREFIX.length)),
};
