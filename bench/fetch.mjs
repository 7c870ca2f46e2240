/** Lines of `pocket-broker/fetch`: what an online write costs, and how soon a first visit can save. */
import { deleteBroker } from "pocket-broker";
import { createOfflineFetch } from "../pkg/dist/fetch.js";
import { promised } from "./bare.mjs";
import { body } from "./lines.mjs";
import { check, OURS, once, race } from "./measure.mjs";
import { Dexie } from "./peers/dexie.js";

/** @typedef {{ rounds: number, quick: boolean }} Settings */
/** @typedef {(round: number, of: number) => void} Tell */
/** @typedef {ReturnType<typeof once>} Result */

const ENDPOINT = "/bench-accept";
const PLAIN = "plain fetch";

/** @returns {string} */
const unique = () => `bench-${crypto.randomUUID()}`;

/** @param {Settings} settings @param {Tell} tell @returns {Promise<Result>} */
async function onlineWrites({ rounds, quick }, tell) {
  const [operations, name] = [40, unique()];
  const offline = createOfflineFetch(name, { match: ENDPOINT });
  // Not `withDurability`, which would override the entry's own choice.
  const db = new Dexie(unique(), { chromeTransactionDurability: "strict" });
  db.version(1).stores({ requests: "++id" });
  /** @type {typeof fetch} */
  const withDexie = async (url, init) => {
    const id = await db.requests.add({ url, ...init });
    const response = await fetch(url, init);
    await db.requests.delete(id);
    return response;
  };
  /** @param {typeof fetch} send @param {() => Promise<number>} [count] */
  const side = (send, count) => ({
    work: async () => {
      for (let n = 0; n < operations; n += 1) {
        const response = await send(ENDPOINT, {
          method: "POST",
          headers: { "Content-Type": "application/json" },
          body: JSON.stringify(body(n)),
        });
        check(response.status, 200, "the status");
        await response.json();
      }
    },
    after: async () => count && check(await count(), 0, "the number of stored requests"),
  });
  try {
    const sides = {
      [OURS]: side(offline.fetch, offline.flush),
      Dexie: side(withDexie, () => db.requests.count()),
      [PLAIN]: side(fetch),
    };
    // A difference of two times varies more than either, so it needs more rounds.
    return await race(
      { rounds: quick ? rounds : 3 * rounds, operations, sides, rivals: ["Dexie"], addedTo: PLAIN },
      tell,
    );
  } finally {
    await offline.close();
    await Promise.all([deleteBroker(name), db.delete()]);
  }
}

/** Deletes the databases whose names contain `part`. @param {string} part @returns {Promise<number>} how many records they had */
async function deleteDatabases(part) {
  let records = 0;
  for (const { name } of await indexedDB.databases()) {
    if (!name.includes(part)) continue;
    const db = await promised(indexedDB.open(name));
    for (const store of db.objectStoreNames)
      records += await promised(db.transaction(store).objectStore(store).count());
    db.close();
    await promised(indexedDB.deleteDatabase(name));
  }
  return records;
}

/**
 * A side that opens a page of first-visit/ with no cache and no database. `work` ends when the page has stored its order.
 * @param {"pocket-broker" | "dexie"} page
 * @returns {{ work: () => Promise<void>, after: () => Promise<void> }}
 */
function firstVisit(page) {
  /** @type {HTMLIFrameElement} */
  let frame;
  let database = "";
  return {
    async work() {
      database = unique();
      frame = Object.assign(document.createElement("iframe"), {
        hidden: true,
        src: `/bench-first-visit/${page}.html?${database}`,
      });
      const over = new AbortController();
      await new Promise((resolve, reject) => {
        addEventListener(
          "message",
          ({ source, data }) => {
            if (source !== frame.contentWindow) return;
            if (data.error) reject(new Error(data.error));
            else resolve();
          },
          { signal: over.signal },
        );
        frame.onload = () => frame.contentDocument?.scripts.length || reject(new Error(`${page}.html was not built`));
        document.body.append(frame);
      }).finally(() => over.abort());
    },
    async after() {
      frame.remove();
      check((await deleteDatabases(database)) > 0, true, "that the order is stored");
    },
  };
}

/** @param {Settings} settings @param {Tell} tell @returns {Promise<Result>} */
function firstSave({ rounds }, tell) {
  return race(
    {
      rounds,
      warmUp: 1,
      operations: 1,
      rivals: ["Dexie"],
      sides: { [OURS]: firstVisit("pocket-broker"), Dexie: firstVisit("dexie") },
    },
    tell,
  );
}

export const LINES = [
  {
    id: "fetch-online",
    title: "the time that offline.fetch adds to an online write",
    against: "what Dexie's add and delete add",
    goal: 1,
    floor: { chromium: 0.33, firefox: 0.52 },
    run: onlineWrites,
  },
  {
    id: "fetch-first-save",
    title: "from navigation to the first stored offline.fetch, at 400 kbit/s and 150 ms",
    against: "the same page with Dexie",
    goal: 1,
    floor: 1.1,
    run: firstSave,
  },
];
