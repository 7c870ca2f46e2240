/** What bench-remote.test.mjs calls in the page. */
import { Dexie } from "/bench/peers/dexie.js";
import { MAX_ATTEMPTS, safeDexieLoop } from "/bench/safe-dexie-loop.mjs";

/** @returns {void} */
export const leaveRejection = () => void Promise.reject(new Error("left alone"));

/** @returns {Promise<never>} */
export const hang = () => new Promise(() => {});

/** @param {string} name @returns {import("dexie").Table} on a connection of its own */
function openTable(name) {
  const db = new Dexie(name);
  db.version(1).stores({ rows: "++id" });
  return db.rows;
}

/** @param {string[]} keys @returns {Promise<{ id: number, key: string, loop: number }[]>} in the order handled */
export async function runTwoLoops(keys) {
  await openTable("two").bulkAdd(keys.map((key) => ({ key })));
  const handled = [];
  await Promise.all(
    [0, 1].map((loop) => safeDexieLoop(openTable("two"), ({ id, key }) => handled.push({ id, key, loop }))),
  );
  return handled;
}

/** The first of three rows ends its loop each time. @returns {Promise<number[]>} the ids that the handler got */
export async function runPoisoned() {
  const table = openTable("poisoned");
  await table.bulkAdd([{ key: "a" }, { key: "a" }, { key: "b" }]);
  const ids = [];
  for (let start = 0; start <= MAX_ATTEMPTS; start += 1) {
    await safeDexieLoop(table, ({ id }) => {
      ids.push(id);
      if (id === 1) throw new Error("crash");
    }).catch(() => {});
  }
  return ids;
}
