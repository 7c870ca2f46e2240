/**
 * A Dexie loop that is safe with several tabs, and notices a row that crashes its tab. It is written for speed: it locks
 * the keys of many rows at once, needs no index, and makes one commit without a read for each row.
 */

/** @typedef {{ id: number, key: string, attempts?: number }} Row */
/** @typedef {import("dexie").Table<Row, number>} Table with the schema "++id" */
/** @typedef {(row: Row) => unknown} Handler */

/** A row with so many attempts stays, and holds up its key. */
export const MAX_ATTEMPTS = 5;
/** Rows that are locked together. Other tabs go on to the rows behind them. */
const CLAIM = 50;

/** @param {Table} table @param {string} key @returns {string} */
const lockOf = (table, key) => `${table.db.name}/${table.name}/${key}`;

/** @param {string} name @returns {Promise<(() => void) | null>} what releases the lock, or null if it is taken */
const tryLock = (name) =>
  new Promise((resolve, reject) => {
    navigator.locks
      .request(name, { ifAvailable: true }, (lock) =>
        lock ? new Promise((release) => resolve(release)) : resolve(null),
      )
      .catch(reject);
  });

/** One commit counts a row's attempt and deletes the row before it. @param {Table} table @param {Row[]} rows @param {Handler} handler @returns {Promise<void>} */
async function handleLocked(table, rows, handler) {
  for (const [index, row] of rows.entries()) {
    await table.db.transaction("rw", table, () => {
      if (index > 0) table.delete(rows[index - 1].id);
      table.put({ ...row, attempts: (row.attempts ?? 0) + 1 });
    });
    await handler(row);
  }
  if (rows.length > 0) await table.delete(rows.at(-1).id);
}

/**
 * Goes through the table once, oldest first. A key that it skips stays skipped, which keeps the order within the key.
 * @param {Table} table
 * @param {Handler} handler
 * @returns {Promise<string | undefined>} a key that another loop had locked
 */
async function pass(table, handler) {
  const skipped = new Set();
  let busy;
  for (let last = 0; ;) {
    const seen = await table.where("id").above(last).limit(CLAIM).toArray();
    if (seen.length === 0) return busy;
    last = seen.at(-1).id;
    const keys = [...new Set(seen.map(({ key }) => key))].filter((key) => !skipped.has(key));
    const releases = await Promise.all(keys.map((key) => tryLock(lockOf(table, key))));
    try {
      for (const key of keys.filter((_, index) => !releases[index])) {
        skipped.add(key);
        busy = key;
      }
      const rows = [];
      // Another loop may have handled or attempted them before the locks were granted.
      for (const row of await table.where("id").between(seen[0].id, last, true, true).toArray()) {
        if (row.attempts >= MAX_ATTEMPTS) skipped.add(row.key);
        if (!skipped.has(row.key)) rows.push(row);
      }
      await handleLocked(table, rows, handler);
    } finally {
      for (const release of releases) release?.();
    }
  }
}

/** Handles rows until none is left that it may try. Rejects if the handler does. @param {Table} table @param {Handler} handler @returns {Promise<void>} */
export async function safeDexieLoop(table, handler) {
  for (;;) {
    const busy = await pass(table, handler);
    if (busy === undefined) return;
    await navigator.locks.request(lockOf(table, busy), () => {});
  }
}
