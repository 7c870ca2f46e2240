// Chromium keeps IndexedDB in LevelDB or in SQLite. STORE picks one for a run. In a private window, the browser decides.

/** Both are named, because the default changes with Chromium's version. */
const FLAGS = {
  leveldb: "--disable-features=IdbSqliteBackingStore,IdbSqliteOnDiskRollout",
  sqlite: "--enable-features=IdbSqliteBackingStore",
};

export const STORES = Object.keys(FLAGS);

export const store = process.env.STORE || "leveldb";
if (!STORES.includes(store)) throw new Error(`STORE is ${STORES.join(" or ")}, not "${store}".`);

/** Chromium heeds only the last flag of a name. Puppeteer and ChromeDriver merge this one with their own. */
export const flagOf = (name) => FLAGS[name];

/** The name of a suite in the counts. */
export const suiteName = (browser, name) => (browser === "chromium" && name === "sqlite" ? "chromium_sqlite" : browser);
