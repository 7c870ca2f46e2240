// Which test file runs in which browser. Files are named without their folder and ".test.mjs". A file that no list names runs in the
// main browser, which is Chromium, or Firefox if only that is installed. A file that FILES names runs in any browser that can run it.
import { readdirSync } from "node:fs";
import { basename, join } from "node:path";
import { ROOT } from "./paths.mjs";
import { mainBrowser } from "./programs.mjs";
import { isQuick } from "./quick.mjs";
import { store, suiteName } from "./stores.mjs";

/** The files that run in Chromium and Firefox but not in WebKit. */
const NOT_IN_WEBKIT = [
  // A few cases are not repeatable there yet: see "The fault matrix" in tests/README.md.
  "fault-matrix",
  // These need navigations that webkit.mjs does not wait for, and compare with the other two browsers' `fetch`.
  "fetch-parity",
  "fetch-worker",
  "forms",
  "forms-receipts",
  "forms-repeats",
  "site-engine",
  "site-forms",
  "site-online",
  "site-pages",
  "site-sign-out",
  "unsent-element",
  "unsent-input",
  "unsent-list",
  // Under its driver, it has no HTTP cache.
  "stale-files",
  // Its MiniBrowser can't be given a small quota.
  "quota-entries",
  "quota-recovery",
  "quota-staging",
  "quota-steps",
  // These need viewports and keys that webkit.mjs does not have. The first two demos (form-page, page) run.
  "inspector",
  "inspector-actions",
  "inspector-pending",
  "inspector-requests",
  "inspector-sagas",
  "inspector-stress",
  "inspector-timeline",
  "later-page",
  "orders-page",
  "tabs-page",
  "trip-page",
];

/** Only there can a driver hide or freeze a page, send a `sync` event, or switch the colour scheme. The others test Chromium's stores, or compare libraries. */
const IN_CHROMIUM_ALONE = [
  "accessibility",
  "background-sync-frame",
  "bench-page",
  "bench-remote",
  "comparison",
  "damaged-sqlite",
  "every-page",
  "fetch-sync",
  "live-list-requests",
  "lost-files",
  "quota-count",
  "throttling",
];

/** These need no browser, so they run once. */
const WITHOUT_BROWSER = [
  "docs-bulk",
  "docs-http-store",
  "forms-slow",
  "maintainer-links",
  "programs",
  "repository",
  "shipped",
  "soak",
  "test-all",
  "version",
];

/** What the quick suite leaves out in the main browser. */
const SLOW = [
  // Long runs over features that other files test.
  "backlog",
  "delayed-crash",
  "delayed-elsewhere",
  "fault-matrix",
  "fuzz",
  "leaks",
  "live-list-property",
  "live-list-requests",
  "pending-tabs",
  "quota-count",
  "quota-entries",
  "quota-staging",
  "quota-steps",
  "readers",
  "released-data",
  "replay-pending",
  "replay-progress",
  "replay-unseen",
  "unheard",
  // The native suite or a simulation has their rules.
  "clock-jumps",
  "delayed-far",
  "deliver",
  "events",
  "failures",
  "limits",
  "navigation",
  "poison",
  "relay-no-room",
  "relay-records",
  "replay-independent",
  "replay-soon",
  "retries",
  "robbing",
  "timers",
  "transmitters",
  "values",
  "views",
  "waiting",
  "after",
  "outcomes",
  "pending",
  "app-costs",
  "as-enqueued",
  "shared-queue",
  "fetch-queued",
  "releases",
  "two-brokers",
  // `schemas` opens the same saved databases.
  "saved-related",
  "upgrade",
  // Rare damage, and faults that other projects have reported.
  "bug-reports",
  "cached-opening",
  "corrupt",
  "damaged-sqlite",
  "eviction",
  "kill-findings",
  "leaving",
  "lifecycle",
  "lost-files",
  "quota-recovery",
  "trap",
  "unanswered",
  // Further cases of an add-on that has another file in the quick suite.
  "delayed-stores",
  "bodies",
  "docs-move",
  "encode",
  "docs-nats",
  "docs-offline-sync",
  "docs-related",
  "background-sync-frame",
  "fetch-leaving",
  "fetch-sync",
  "forms-repeats",
  "site-engine",
  "site-forms",
  "site-sign-out",
  "unsent-input",
  "unsent-list",
  "http-answers",
  "http-route",
  "http-server",
  "large-files",
  "wasm-download",
  "inspector",
  "inspector-actions",
  "inspector-pending",
  "inspector-sagas",
  "inspector-stress",
  "nats-conversations",
  "nats-full",
  "nats-limits",
  "nats-link",
  "nats-losses",
  "nats-server",
  "nats-streams",
  "outbox",
  "docs-tus",
  "zones",
  "service-worker",
  "fetch-parity",
  "fetch-worker",
  "forms-receipts",
  "fetch-blocked",
  "fetch-costs",
  "fetch-early",
  "fetch-format",
  "http-evidence",
  "http-headers",
  "replay",
  "replay-results",
  "stage-cancel",
  "docs-recipes",
  "docs-retention",
  "docs-sagas",
  "fetch-reasons",
  "fetch-verdicts",
  "forms",
  "http-envelope-backoff",
  "replay-once",
  "replay-secrets",
  "fetch-superseded",
  "replay-superseded",
  "replay-users",
  "http-foreign",
  "http-slow-link",
  "inspector-timeline",
  "nats-apart",
  "site-online",
  "stale-files",
  // Add-ons that no guarantee of the broker depends on.
  "react",
  "unsent-element",
  "background-sync",
  "saga-sync",
  "codec",
  "inline",
  "progress",
  "wasm-resume",
  "watch",
  // Tests of the project's own files and scripts.
  "docs-bulk",
  "docs-http-store",
  "shipped",
  "soak",
  "test-all",
  // These measure real time.
  "bench-page",
  "bench-remote",
  "throttling",
  // The demo pages, of which `make demo` checks the first two, and other libraries.
  "accessibility",
  "comparison",
  "every-page",
  "form-page",
  "later-page",
  "orders-page",
  "page",
  "tabs-page",
  "trip-page",
];

/** What the quick suite runs in the other browsers: Blobs and the end of a page differ between engines. */
const ENGINE_SPECIFIC = ["blobs", "closing-tab"];

/** What the quick suite runs without Web Locks, in the main browser. */
const QUICK_WITHOUT_LOCKS = ["transaction"];

/** What `make test-all` runs in the other browsers. These files test what differs between engines. */
const BROWSERS_DIFFER = [
  ...ENGINE_SPECIFIC,
  // What a page may do as it leaves, and when an unhandled rejection is reported.
  "leaving",
  "unawaited",
  // How IndexedDB copies, commits and fails.
  "bug-reports",
  "commit",
  "eviction",
  "large-files",
  "limits",
  "lost-connection",
  "quota-recovery",
  "quota-staging",
  "schemas",
  "stage",
  "stored-blobs",
  "transaction",
  "values",
  // How pages, workers and their locks begin and end.
  "cached-opening",
  "contexts",
  "crash",
  "fetch-leaving",
  "kill-findings",
  "lifecycle",
  "navigation",
  "outbox",
  "robbing",
  "service-worker",
  // Requests, forms and caches.
  "fetch-direct",
  "fetch-parity",
  "forms",
  "forms-repeats",
  "http-server",
  "replay",
  "replay-once",
  "site-forms",
  "site-online",
  "site-sign-out",
  "stale-files",
  "wasm-download",
  "wasm-resume",
];

/** What `make test-all` runs without Web Locks, in the main browser. The native suite repeats every rule with leases. */
const LEASES_DIFFER = [...QUICK_WITHOUT_LOCKS, "activation", "transmitters"];

/** What the quick suite repeats on Chromium's SQLite store: Blobs and commits. */
const QUICK_ON_SQLITE = ["blobs", "commit", "stored-blobs"];

/** What `make test-all` repeats there: also the rest of storage, the quota and kills. */
const STORES_DIFFER = [
  ...QUICK_ON_SQLITE,
  "cached-opening",
  "crash",
  "damaged-sqlite",
  "eviction",
  "kill-findings",
  "lost-connection",
  "quota",
  "quota-count",
  "quota-entries",
  "quota-recovery",
  "quota-staging",
  "quota-steps",
  "schemas",
  "unanswered",
  "values",
];

/** These damage the files of one store. */
const ONLY_ON = { "lost-files": "leveldb", "damaged-sqlite": "sqlite" };

/** The files that start nats-server. */
const WITH_NATS = [
  "docs-nats",
  "nats",
  "nats-apart",
  "nats-conversations",
  "nats-full",
  "nats-limits",
  "nats-link",
  "nats-losses",
  "nats-server",
  "nats-streams",
  "zones",
];

const LISTS = "tests/js/support/suites.mjs";
const SUFFIX = ".test.mjs";

function testFilesIn(folder) {
  return readdirSync(join(ROOT, "tests/js", folder), { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name);
    if (entry.isDirectory()) return entry.name === "node_modules" ? [] : testFilesIn(path);
    return path.endsWith(SUFFIX) ? [path] : [];
  });
}

/** Every test file, by its path from tests/js. */
export const TEST_FILES = testFilesIn("");

const pathByName = new Map();
for (const path of TEST_FILES) {
  const name = basename(path, SUFFIX);
  if (pathByName.has(name))
    throw new Error(`Two test files in tests/js have the same name: ${pathByName.get(name)} and ${path}. Rename one.`);
  pathByName.set(name, path);
}
const all = [...pathByName.keys()].sort();

const main = mainBrowser();

function runsIn(browser, name, isNamed) {
  if (isQuick && SLOW.includes(name)) return false;
  if (IN_CHROMIUM_ALONE.includes(name)) return browser === "chromium";
  if (!isNamed && browser !== main && !(isQuick ? ENGINE_SPECIFIC : BROWSERS_DIFFER).includes(name)) return false;
  if (WITHOUT_BROWSER.includes(name)) return browser === main;
  return !(browser === "webkit" && NOT_IN_WEBKIT.includes(name));
}

const runsWithoutLocks = (browser, name) =>
  browser === main && (isQuick ? QUICK_WITHOUT_LOCKS : LEASES_DIFFER).includes(name);

const runsOnSqlite = (browser, name) =>
  browser === "chromium" && !process.env.STORE && (isQuick ? QUICK_ON_SQLITE : STORES_DIFFER).includes(name);

/**
 * The suites to run, without empty ones. Throws if there is none, or if a list above names a file that does not exist.
 * @param {string[]} browsers
 * @param {string} filter a part of the names of the files to run, or a file's path
 * @returns {{name: string, browser: string, store: string, locks: "" | "none", files: string[]}[]} `files` are paths from tests/js
 */
export function suitesFor(browsers, filter) {
  const lost = [
    NOT_IN_WEBKIT,
    IN_CHROMIUM_ALONE,
    WITHOUT_BROWSER,
    WITH_NATS,
    SLOW,
    BROWSERS_DIFFER,
    LEASES_DIFFER,
    STORES_DIFFER,
  ]
    .flat()
    .filter((name) => !all.includes(name));
  if (lost.length > 0)
    throw new Error(`${LISTS} names test files that do not exist: ${lost.join(", ")}. Change or remove them there.`);
  const chosen = all.filter((name) => (name + SUFFIX).includes(basename(filter)));
  if (chosen.length === 0)
    throw new Error(`No test file in tests/js has "${filter}" in its name. FILES takes a part of one name.`);

  const suites = browsers
    .flatMap((browser) => {
      const names = chosen.filter((name) => runsIn(browser, name, filter !== ""));
      const suite = (store, locks, runs) => ({
        name: suiteName(browser, store) + (locks ? "_without_locks" : ""),
        browser,
        store,
        locks,
        files: names
          .filter((name) => runs(browser, name) && (ONLY_ON[name] ?? store) === store)
          .map((name) => pathByName.get(name)),
      });
      return [suite(store, "", () => true), suite(store, "none", runsWithoutLocks), suite("sqlite", "", runsOnSqlite)];
    })
    .filter(({ files }) => files.length > 0);
  if (suites.length > 0) return suites;
  const reason = isQuick ? "The quick suite leaves out" : `${LISTS} leaves out`;
  throw new Error(
    `${reason} ${chosen.join(", ")} in ${browsers.join(", ")}.${isQuick ? " Run it without QUICK." : ""}`,
  );
}

/**
 * Splits suites into what this machine can run and a line for each thing that it can't. Throws if it can run nothing.
 * @param {(program: string) => unknown} isInstalled
 * @returns {{runnable: ReturnType<typeof suitesFor>, omitted: string[]}}
 */
export function runnableOf(suites, isInstalled) {
  const missing = new Map();
  const canRun = (browser, path) => {
    const name = basename(path, SUFFIX);
    const program = [browser, ...(WITH_NATS.includes(name) ? ["nats"] : [])].find((each) => !isInstalled(each));
    if (program) missing.set(program, (missing.get(program) ?? new Set()).add(name));
    return !program;
  };
  const runnable = suites
    .map((suite) => ({ ...suite, files: suite.files.filter((path) => canRun(suite.browser, path)) }))
    .filter(({ files }) => files.length > 0);
  if (runnable.length === 0)
    throw new Error(`No test can run, because these are not installed: ${[...missing.keys()].join(", ")}.`);
  const omitted = [...missing].map(
    ([program, names]) => `tests/js with ${program}, which is not installed: ${[...names].join(", ")}`,
  );
  return { runnable, omitted };
}
