// WebKitGTK, driven by the W3C WebDriver protocol: puppeteer knows no WebKit. A browser and its pages have those methods of puppeteer's
// that the tests use, and no others. WebDriver has no events, so the errors of a page come from the page itself:
// fixtures/errors.js records them, and a page without it is refused.
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { EventEmitter, once } from "node:events";
import { rmSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";
import { keyboard, mouse } from "./webkit-input.mjs";
import { requireProgram } from "./programs.mjs";
import { WEBKIT_SETTINGS } from "./webkit-settings.mjs";

const START_LIMIT = 60_000;
const SCRIPT_LIMIT = 240_000; // Less than what `fetch` waits for an answer.

/** What runs, each the leader of a process group of its own: the driver's holds the browser's processes. */
const groups = new Set();
/** Profiles, which go with them. */
const folders = new Set();
// A browser that was just killed may still be writing.
const REMOVE = { recursive: true, force: true, maxRetries: 10, retryDelay: 100 };

function endGroup(leader) {
  groups.delete(leader);
  try {
    process.kill(-leader, "SIGKILL");
  } catch {
    // Already gone.
  }
}

process.once("exit", () => {
  [...groups].forEach(endGroup);
  for (const folder of folders) rmSync(folder, REMOVE);
});
const onSignal = () => process.exit(1);

function start(command, args, options) {
  if (groups.size === 0) for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.off(signal, onSignal).on(signal, onSignal);
  const child = spawn(command, args, { detached: true, ...options });
  if (child.pid !== undefined) groups.add(child.pid);
  const failure = new Promise((_, failed) => {
    child.once("error", (error) => failed(new Error(`${command} did not start: ${error.message}`)));
    child.once("exit", (code, signal) => failed(new Error(`${command} ended with ${code ?? signal}`)));
  });
  failure.catch(() => {}); // Whoever waits for the child hears of it.
  return { child, failure };
}

/** An X server, which picks a free display by itself. */
async function startDisplay() {
  const { child, failure } = start("Xvfb", ["-displayfd", "3", "-screen", "0", "1280x1024x24", "-nolisten", "tcp"], { stdio: ["ignore", "ignore", "ignore", "pipe"] });
  const [number] = await Promise.race([once(createInterface({ input: child.stdio[3] }), "line"), failure]);
  return { child, name: `:${number.trim()}` };
}

async function freePort() {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address();
  server.close();
  await once(server, "close");
  return port;
}

/** One command of the protocol. */
async function command(base, method, path, body) {
  const response = await fetch(`${base}${path}`, method === "POST" ? { method, body: JSON.stringify(body ?? {}) } : { method });
  const { value } = await response.json();
  if (!response.ok) throw new Error(`${method} ${path}: ${value.error}: ${value.message}`);
  return value;
}

async function startDriver(env) {
  const port = await freePort();
  const base = `http://127.0.0.1:${port}`;
  const { child, failure } = start("WebKitWebDriver", [`--port=${port}`], { env, stdio: "ignore" });
  const end = performance.now() + START_LIMIT;
  const listening = async () => {
    for (;;) {
      const status = await command(base, "GET", "/status").catch(() => undefined);
      if (status?.ready) return;
      if (performance.now() > end) throw new Error("WebKitWebDriver does not answer");
      await pause(20);
    }
  };
  await Promise.race([listening(), failure]);
  return { child, base };
}

const environment = (display, folder) => ({
  ...process.env,
  DISPLAY: display.name,
  TMPDIR: folder,
  XDG_CACHE_HOME: folder,
  XDG_CONFIG_HOME: folder,
  XDG_DATA_HOME: folder,
  ...WEBKIT_SETTINGS,
});

/**
 * Starts WebKitGTK without a driver and resolves with its process. Only then does it keep IndexedDB in the profile: under automation, storage
 * is in memory.
 */
export async function startUndriven(profile, args) {
  const display = await startDisplay();
  const { child } = start(requireProgram("webkit"), args, { env: environment(display, profile), stdio: "ignore" });
  child.once("exit", () => [child.pid, display.child.pid].forEach(endGroup));
  return child;
}

/**
 * Starts WebKitGTK with an X server, a driver and a profile of its own.
 * @param {object} [options]
 * @param {Record<string, string>} [options.settings] more environment variables
 * @param {boolean} [options.visible] gives each page a window. A tab is hidden: it takes no clicks, and its timers are throttled.
 * @returns {Promise<WebKitBrowser>}
 */
export async function launchWebKit({ settings, visible = false } = {}) {
  const folder = await mkdtemp(join(tmpdir(), "pocket-broker-webkit-"));
  folders.add(folder);
  const children = [];
  const close = async () => {
    const ends = children.filter(({ exitCode, signalCode }) => exitCode === null && signalCode === null).map((child) => once(child, "exit"));
    for (const { pid } of children) endGroup(pid);
    await Promise.all(ends);
    if (groups.size === 0) for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.off(signal, onSignal);
    await rm(folder, REMOVE);
    folders.delete(folder);
  };
  try {
    const display = await startDisplay();
    children.push(display.child);
    const driver = await startDriver({ ...environment(display, folder), ...settings });
    children.push(driver.child);
    const options = { binary: requireProgram("webkit"), args: ["--automation"] };
    const session = command(driver.base, "POST", "/session", {
      capabilities: { alwaysMatch: { "webkitgtk:browserOptions": options, timeouts: { script: SCRIPT_LIMIT, pageLoad: START_LIMIT } } },
    });
    const late = pause(START_LIMIT, undefined, { ref: false }).then(() => Promise.reject(new Error("no session within a minute")));
    const { sessionId } = await Promise.race([session, late]);
    return new WebKitBrowser(`${driver.base}/session/${sessionId}`, close, visible ? "window" : "tab");
  } catch (error) {
    await close();
    throw error;
  }
}

class WebKitBrowser {
  #base;
  #close;
  #type;
  #first;
  #queue = Promise.resolve();

  constructor(base, close, type) {
    this.#base = base;
    this.#close = close;
    this.#type = type;
  }

  /** A tab of its own. The one that the browser began with stays: a session ends with its last, and new ones come from one that is open. */
  async newPage() {
    this.#first ??= await this.#alone(() => command(this.#base, "GET", "/window"));
    const { handle } = await this.#in(this.#first, (send) => send("POST", "/window/new", { type: this.#type }));
    return new WebKitPage((work) => this.#in(handle, work));
  }

  /** Tabs that close together. Unlike puppeteer's they share the browser's storage: a session has only one. */
  async createBrowserContext() {
    const pages = [];
    return {
      newPage: async () => pages[pages.push(await this.newPage()) - 1],
      close: async () => {
        for (const page of pages) if (!page.isClosed()) await page.close();
      },
    };
  }

  async close() {
    await command(this.#base, "DELETE", "").catch(() => {}); // What hangs or has crashed is killed.
    await this.#close();
  }

  /** Commands for one tab, which no other's come between: a session speaks to one tab at a time. */
  #in(handle, work) {
    return this.#alone(async () => {
      await command(this.#base, "POST", "/window", { handle });
      return work((method, path, body) => command(this.#base, method, path, body));
    });
  }

  #alone(work) {
    const result = this.#queue.then(work);
    this.#queue = result.catch(() => {});
    return result;
  }
}

/** Runs in the page: arguments are the source and WebDriver's callback. Errors that follow the value at once are waited for. */
const evaluating = (expression) => `
  const [source, done] = arguments;
  Promise.resolve().then(() => ${expression}).then((value) => ({ value }), (error) => ({ failure: [error, error?.stack].join(" ") }))
    .then((outcome) => setTimeout(() => done(JSON.stringify({ ...outcome, errors: globalThis.pageErrors?.splice(0) }))));`;
const EVALUATE = evaluating("(0, eval)(source)");

const BEGIN = `
  const [id, source] = arguments;
  const answers = (globalThis.driverAnswers ??= new Map()).set(id, null);
  (function () { ${EVALUATE} })(source, (answer) => answers.set(id, answer));`;

const POLL = `
  const answer = globalThis.driverAnswers?.get(arguments[0]);
  if (answer === undefined) throw new Error("the page was left before the script had finished");
  if (answer !== null) driverAnswers.delete(arguments[0]);
  return answer;`;

class WebKitPage extends EventEmitter {
  #in;
  #closed = false;
  #perform = (source) => this.#in((send) => send("POST", "/actions", { actions: [source] }));
  keyboard = keyboard(this.#perform);
  mouse = mouse(this.#perform);

  constructor(run) {
    super();
    this.#in = run;
  }

  async goto(url) {
    await this.#in((send) => send("POST", "/url", { url }));
    await this.#collect();
  }

  async reload() {
    await this.#collect();
    await this.#in((send) => send("POST", "/refresh"));
    await this.#collect();
  }

  /** Resolves when another document has replaced the present one. */
  async waitForNavigation() {
    const execute = (script) => this.#in((send) => send("POST", "/execute/sync", { script, args: [] }));
    await execute("document.isOld = true");
    const end = performance.now() + START_LIMIT;
    // A script fails if its page is left under it.
    while (!await execute("return !document.isOld && document.readyState === 'complete'").catch(() => false)) {
      if (performance.now() > end) throw new Error("the page was not left");
      await pause(20);
    }
  }

  async goBack() {
    await this.#collect();
    await this.#in((send) => send("POST", "/back"));
    await this.#collect();
  }

  /** The value of an expression, awaited, as JSON has it. Emits "pageerror" for what went wrong in the page since the last time. */
  async evaluate(code, ...args) {
    // A function is part of the script, since a page's CSP may forbid eval.
    const [script, source] = typeof code === "string" ? [EVALUATE, code] : [evaluating(`(${code})(...JSON.parse(source))`), JSON.stringify(args)];
    return this.#read(await this.#in((send) => send("POST", "/execute/async", { script, args: [source] })));
  }

  $$eval(selector, code, ...args) {
    return this.evaluate(new Function("selector", "...args", `return (${code})([...document.querySelectorAll(selector)], ...args)`), selector, ...args);
  }

  $eval(selector, code, ...args) {
    return this.$$eval(selector, `([first], ...args) => { if (!first) throw new Error(${JSON.stringify(`there is no ${selector}`)}); return (${code})(first, ...args); }`, ...args);
  }

  focus(selector) {
    return this.$eval(selector, (element) => element.focus());
  }

  select(selector, value) {
    return this.$eval(selector, (element, value) => {
      element.value = value;
      for (const type of ["input", "change"]) element.dispatchEvent(new Event(type, { bubbles: true }));
    }, value);
  }

  title() {
    return this.evaluate(() => document.title);
  }

  /** Only a window of its own is visible: see `launchWebKit`. */
  bringToFront() {
    return this.#in(() => {});
  }

  /** Like `evaluate`, but polls for the value. A session runs one command at a time, so this is how several pages work at once. */
  async evaluateConcurrently(source) {
    const id = randomUUID();
    const execute = (script) => this.#in((send) => send("POST", "/execute/sync", { script, args: [id, source] }));
    await execute(BEGIN);
    for (let wait = 5; ; wait = Math.min(wait * 2, 100)) {
      await pause(wait);
      const answer = await execute(POLL);
      if (answer !== null) return this.#read(answer);
    }
  }

  #read(answer) {
    const { value, failure, errors } = JSON.parse(answer);
    if (errors === undefined) throw new Error("the page does not record its errors: it needs fixtures/errors.js");
    for (const error of errors) this.emit("pageerror", error);
    if (failure !== undefined) throw new Error(failure);
    return value;
  }

  async waitForFunction(source, { timeout = 30_000 } = {}) {
    await this.evaluate(`(async () => {
      for (const end = performance.now() + ${timeout}; !await (${source}); await new Promise((next) => setTimeout(next, 10))) {
        if (performance.now() > end) throw new Error(${JSON.stringify(`${source} is not true within ${timeout} ms`)});
      }
    })()`);
  }

  isClosed() {
    return this.#closed;
  }

  async close() {
    try {
      await this.#collect();
    } finally {
      this.#closed = true;
      await this.#in((send) => send("DELETE", "/window"));
    }
  }

  #collect() {
    return this.evaluate(() => {});
  }
}
