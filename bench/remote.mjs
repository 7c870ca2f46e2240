/** Calls functions in a browser that has no driver. Its page, remote-page.mjs, asks the bench's server for each call. */
import { randomUUID } from "node:crypto";
import { json } from "node:stream/consumers";
import { startUndriven } from "../tests/js/support/undriven.mjs";

/** @import { IncomingMessage, ServerResponse } from "node:http" */
/** @typedef {{ kind: "alive" | "answer" | "error", value?: any }} Report */
/**
 * @typedef {object} Remote
 * @property {(name: string, argument?: unknown, limit?: number) => Promise<any>} call calls an export of the module, for at most `limit` ms
 * @property {() => void} close
 */

const STARTS = 3;
/** Milliseconds without a report, after which a page counts as dead. */
const SILENCE = 90_000;

/** By the path that each page posts to. @type {Map<string, (report: Report, response: ServerResponse) => void>} */
const listeners = new Map();

/** A `handle` for `serve`. @param {IncomingMessage} request @param {ServerResponse} response @returns {boolean} */
export function handleRemote(request, response) {
  if (!listeners.has(request.url)) return false;
  json(request).then(
    (report) => listeners.get(request.url)?.(report, response),
    () => response.destroy(),
  );
  return true;
}

/** @param {"chromium" | "firefox"} browser @param {URL} module @returns {Promise<Remote>} */
async function start(browser, module) {
  const path = `/bench-remote/${randomUUID()}`;
  const query = new URLSearchParams([...module.searchParams, ["path", path], ["module", module.pathname]]);
  const running = await startUndriven(browser, new URL(`/bench/remote.html?${query}`, module).href);
  /** @type {(reason: string) => void} */
  let fail;
  /** @type {(value: unknown) => void} */
  let answered;
  /** The page's request for the next call. @type {ServerResponse} */
  let waiting;
  const failure = new Promise((_, reject) => {
    fail = (reason) => reject(new Error(`${browser} ${reason}`));
  });
  const nextAnswer = () => Promise.race([failure, new Promise((resolve) => (answered = resolve))]);
  const watchdog = setTimeout(fail, SILENCE, `has been silent for ${SILENCE / 1_000} s: its page hangs or has crashed`);
  running.ended.then((how) => fail(`has ended: ${how}`));
  listeners.set(path, ({ kind, value }, response) => {
    watchdog.refresh();
    if (kind === "error") fail(`reports an error in the page: ${value}`);
    if (kind !== "answer") return void response.writeHead(204).end();
    waiting = response;
    answered(value);
  });
  const close = () => {
    clearTimeout(watchdog);
    listeners.delete(path);
    running.close();
  };
  await nextAnswer().catch((error) => {
    close();
    throw error;
  });
  return {
    close,
    call(name, argument, limit = SILENCE) {
      const timer = setTimeout(fail, limit, `has not finished within ${limit / 1_000} s`);
      waiting.end(JSON.stringify({ name, argument }));
      return nextAnswer().finally(() => clearTimeout(timer));
    },
  };
}

/**
 * Starts a browser with a new profile. A call rejects if the page has an error, or if the browser dies or hangs.
 * @param {"chromium" | "firefox"} browser
 * @param {URL} module on a server with `handleRemote`. The page gets its query.
 * @returns {Promise<Remote>}
 */
export async function openRemote(browser, module) {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await start(browser, module);
    } catch (error) {
      // On a busy machine a browser now and then hangs while it starts.
      if (attempt === STARTS) throw error;
    }
  }
}
