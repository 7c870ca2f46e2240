// Servers and applications that hide a signal, or spell a value in an unusual way.

/** @import { Chance } from "./chance.mjs" */
/** @import { Tab } from "./browser/tab.mjs" */
/** @import { World } from "./world.mjs" */

/** One seed in so many has quirks. The others, with all the rare ones of run.mjs, make no random choice for them. */
const SHARE = 5;

/** @type {typeof import("./server.mjs").MISHAPS} */
export const QUIRKY_MISHAPS = {
  "stale token": ({ pick }) => ({ status: pick([401, 403, 419, 429]) }),
  conflict: () => ({ status: 409 }),
  "repeat by the browser": ({ serve }) => serve() && { status: 409 },
  "sign-in form at the same URL": ({ attempt: { change } }) => ({ status: 200, redirect: change.url, isPage: true }),
};

const SERVER_DATE = "Sun, 06 Nov 1994 08:00:00 GMT";
const dateIn = (seconds) => new Date(Date.parse(SERVER_DATE) + 1_000 * seconds);
const SPELLINGS = {
  twice: (seconds) => `${seconds}, ${seconds}`,
  UTC: (seconds) => dateIn(seconds).toUTCString().replace("GMT", "UTC"),
  offset: (seconds) => dateIn(seconds).toUTCString().replace("GMT", "+0000"),
  ISO: (seconds) => dateIn(seconds).toISOString(),
};

/** @type {(seconds: number, spelling?: string) => Record<string, string>} */
export const retryHeaders = (seconds, spelling) => ({
  date: SERVER_DATE,
  "retry-after": (SPELLINGS[spelling] ?? String)(seconds),
});

/** @type {<S extends {mishaps: string[]}>(settings: S, seed: number, chance: Chance) => S} */
export const withQuirks = (settings, seed, { pick, odds }) =>
  seed % SHARE !== 1
    ? settings
    : {
        ...settings,
        hasQuirks: true,
        // These requests accept HTML, so no client could tell a captive portal from the server.
        mishaps: [
          ...settings.mishaps.filter((name) => name !== "captive portal"),
          ...Object.keys(QUIRKY_MISHAPS).filter(() => odds(0.6)),
        ],
        spelling: pick(Object.keys(SPELLINGS)),
        hidesRedirects: odds(0.5),
        throwsOnFailure: odds(0.5),
      };

/** @type {(world: World, tab: Tab) => object} The options of `replay` or `createOfflineFetch` in such a run. */
export const quirkyOptions = ({ settings, network }, tab) => ({
  ...(settings.hidesRedirects && { fetch: (url, init) => network.fetch(tab, url, init) }),
  ...(settings.throwsOnFailure && {
    onResponse({ status }) {
      if (status >= 500 || [401, 429].includes(status)) throw new tab.api.RetryLater();
    },
  }),
});

/** @type {(request: Request, body?: ArrayBuffer) => Request} What their `request` callback returns. */
export const withoutToken = (request, body) => {
  const headers = new Headers(request.headers);
  headers.delete("authorization");
  return new Request(request.url, { method: request.method, headers, body });
};
