// The kill test of one browser: keeps three tabs and a service worker busy, kills processes under them, and audits what is left.
import { randomInt, randomUUID } from "node:crypto";
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { takeMessages } from "../fixtures/message-server.mjs";
import { packedPackage } from "../support/packed.mjs";
import { ROOT } from "../support/paths.mjs";
import { serve } from "../support/server.mjs";
import { acceptContexts } from "./contexts.mjs";
import { Ledger } from "./ledger.mjs";
import { HEADERS, isRunning, kill, processesOf, startBrowser } from "./processes.mjs";

const TABS = 3;
const SENDERS = ["a", "b"];
/** Longer than the 180 s after which the broker takes a lock from a holder that never lets go. */
const PATIENCE = 240_000;
/** For a service worker to start, before it has opened a broker. */
const WORKER_START = 30_000;
/** For a reader to take messages of one backlog ahead. */
const BURST = 20_000;

export class Torture {
  ledger = new Ledger();
  #name;
  #folder;
  #database = `torture-${randomUUID()}`;
  #instanceId;
  #server;
  #requests = 0;
  #effects = [];
  #problems = [];
  #contexts = acceptContexts({ joined: (context) => this.#employ(context), report: (problem) => this.#problems.push(problem) });
  #isSending = true;
  /** The senders wait for it. */
  #quiet;
  #pid;
  /** The renderers of the home page and of the browser's own interface. */
  #spared;

  constructor(name, folder) {
    this.#name = name;
    this.#folder = folder;
  }

  /** Resolves with what the database and the server hold at the end. Rejects if a context reports a problem or stops making progress. */
  async run(kills) {
    await this.#serve();
    try {
      await this.#start();
      const targets = { renderer: this.#killRenderer, browser: this.#restart, network: this.#killNetwork };
      const round = ["renderer", "renderer", "browser", ...this.#name === "webkit" ? ["network", "network"] : []];
      const left = [];
      for (let count = 1; count <= kills; count += 1) {
        if (left.length === 0) left.push(...round);
        const [target] = left.splice(randomInt(left.length), 1);
        const began = Date.now();
        await this.#openTabs();
        // Some kills hit while the brokers are still opening, or recovering from the previous kill.
        if (count % 4 !== 0 || target === "network") await this.#progress();
        if (count % 4 === 1) await this.#beginBurst();
        else await pause(randomInt(500));
        const victims = await targets[target].call(this);
        this.#quiet?.resolve();
        console.log(`${this.#name} ${count}/${kills}: killed ${target} ${victims}; ${this.ledger.count("accepted")} jobs accepted; ${Date.now() - began} ms`);
      }
      await this.#openTabs();
      await this.#progress();
      return await this.#finish();
    } finally {
      this.#killBrowser();
      await this.#server.close();
    }
  }

  async #serve() {
    const take = takeMessages({ file: join(this.#folder, "answers.jsonl"), origin: "*", handle: async ({ body }) => {
      this.#effects.push({ ...body, place: "server" });
      await pause(randomInt(200)); // Gives kills a chance to fall between an effect and its answer.
      return { messageType: "DEFAULT", body };
    } });
    this.#server = await serve({
      mounts: { "/": join(ROOT, "tests/js/torture/page"), "/pkg/": await packedPackage(), "/audit/": join(ROOT, "target/audit") },
      headers: HEADERS[this.#name],
      upgrade: this.#contexts.upgrade,
      handle: (request, response) => {
        if (request.url !== "/messages") return false;
        this.#requests += 1;
        // A short run may have no kill between an effect and its answer, so the first answer is always lost.
        if (this.#requests === 1) response.end = () => response.destroy();
        take(request, response);
        return true;
      },
    });
  }

  get #working() {
    return this.#contexts.living("tab", "worker");
  }

  async #until(what, holds) {
    for (const end = Date.now() + PATIENCE; ; await pause(10)) {
      if (this.#problems.length > 0) throw new Error(this.#problems.join("\n"));
      if (await holds()) return;
      if (Date.now() > end) throw new Error(`timed out waiting for ${what}\n${await this.#describe()}`);
    }
  }

  async #describe() {
    const stageOf = (context) => Promise.race([context.call("ping"), pause(5_000, "silent")]);
    return (await Promise.all(this.#working.map(async (context) => `${context}: ${await stageOf(context)}`))).join("\n");
  }

  async #ask(context, command, argument) {
    let answer;
    context.call(command, argument).then((value) => { answer = { value }; });
    await this.#until(`${context.name} to answer ${command}`, () => answer);
    return answer.value;
  }

  /** Gives a new context jobs for as long as it lives. */
  async #employ(context) {
    if (context.kind === "home") return;
    Object.assign(context, { accepted: 0, handled: 0, mayFail: false, isFinished: false });
    const instanceId = await context.call("begin", this.#database);
    this.#instanceId ??= instanceId;
    if (instanceId !== this.#instanceId) this.#problems.push(`${context.name} found a new database: the old one is lost`);
    await Promise.all(SENDERS.map(async (sender) => {
      while (this.#isSending) {
        await this.#quiet?.promise;
        const job = this.ledger.add(`${context.name}${sender}`);
        const { outcome, error, needsReload, handled } = await context.call("perform", job.body);
        Object.assign(job, { outcome, error });
        context.handled = handled;
        if (outcome === "accepted") context.accepted += 1;
        else if (!context.mayFail || !/^Storage(Lost|Unavailable):/.test(error)) this.#problems.push(`a job failed: ${JSON.stringify(job)}`);
        if (needsReload) break;
      }
    }));
    context.isFinished = true;
  }

  async #start() {
    const profile = join(this.#folder, "profile");
    await mkdir(profile, { recursive: true });
    // The home page is on another site than the tabs that it opens, so they do not share its process.
    this.#pid = await startBrowser(this.#name, profile, `http://localhost:${this.#server.port}/home.html`);
    await this.#until("the home page", () => this.#contexts.living("home").length > 0);
    this.#spared = processesOf(this.#pid, "renderer");
  }

  async #openTabs() {
    const { living } = this.#contexts;
    while (living("tab").length < TABS) {
      // WebKitGTK now and then goes down altogether with a renderer.
      if (living("home").length === 0) await this.#revive("the browser has died");
      const before = living("tab");
      living("home")[0].call("openTab", `${this.#server.url}tab.html`);
      await this.#until("a new tab", () => living("home").length === 0 || living("tab").some((tab) => !before.includes(tab)));
    }
  }

  /** After a kill Firefox may never start the service worker again. */
  async #awaitWorker() {
    const isThere = () => this.#contexts.living("worker").length > 0;
    const end = Date.now() + WORKER_START;
    await this.#until("the service worker", () => isThere() || Date.now() > end);
    if (isThere()) return;
    await this.#revive("the browser starts no service worker");
    await this.#openTabs();
    await this.#until("the service worker", isThere);
  }

  /** A browser that does not recover from a kill is killed once more. The audit covers that, too. */
  async #revive(why) {
    console.log(`${this.#name}: restarting, because ${why}`);
    await this.#restart();
  }

  /** Waits until every context has sent and handled something new, so that a healthy one cannot cover for one that is stuck. */
  async #progress() {
    await this.#awaitWorker();
    const effects = this.#effects.length;
    const before = new Map(this.#working.map((context) => [context, { ...context }]));
    for (const count of ["accepted", "handled"]) {
      await this.#until(`every context to have ${count} more`, () => this.#working.every((each) => each[count] > (before.get(each)?.[count] ?? 0)));
    }
    await this.#until("a transmission", () => this.#effects.length > effects);
    for (const context of this.#working) await this.#awaitRelay(context);
  }

  /** Resolves once a reader works through a backlog of many keys. Other calls would keep it from taking messages ahead, so the senders pause. */
  async #beginBurst() {
    this.#quiet = Promise.withResolvers();
    const [tab] = this.#contexts.living("tab");
    let isAhead = false;
    let nextBurst = 0;
    await this.#until("a reader to take messages ahead", async () => {
      if (isAhead || Date.now() < nextBurst) return isAhead;
      // On a busy machine no call is quick, so a reader may handle a whole backlog one by one.
      await this.#awaitEmptyBacklog(tab);
      for (const context of this.#working) context.call("nextAhead").then(() => { isAhead = true; });
      const job = this.ledger.add(tab.name, "burst");
      job.outcome = (await this.#ask(tab, "perform", job.body)).outcome;
      nextBurst = Date.now() + BURST;
    });
  }

  /** One working relay would empty the staging store, so each is asked for a pass of its own. */
  async #awaitRelay(context) {
    let isIdle = false;
    const ask = async () => {
      while (!isIdle) isIdle = await context.call("relayAll");
    };
    ask();
    await this.#until(`the relay of ${context.name} to complete a pass`, () => isIdle || context.isDead);
  }

  /** Browsers do not say which renderer hosts what, so a kill counts only if a context dies of it. */
  async #killRenderer() {
    const before = this.#working;
    for (;;) {
      const candidates = processesOf(this.#pid, "renderer").filter((pid) => !this.#spared.includes(pid));
      if (candidates.length === 0) throw new Error("no renderer hosts a tab");
      const pid = candidates[randomInt(candidates.length)];
      kill(pid);
      await this.#until(`process ${pid} to end`, () => !isRunning(pid));
      const answered = new Set();
      for (const context of before) context.call("ping").then(() => answered.add(context));
      await this.#until("every context to answer or disconnect", () => before.every((context) => context.isDead || answered.has(context)));
      const dead = before.filter(({ isDead }) => isDead);
      if (dead.length > 0) return `${pid} (${dead.map(({ name }) => name).join(", ")})`;
    }
  }

  /** WebKit runs IndexedDB there. The tabs survive. Each must tell the truth about its calls, then carry on or ask to be reloaded. */
  async #killNetwork() {
    const [pid] = processesOf(this.#pid, "network");
    const pages = this.#contexts.living("home", "tab");
    for (const page of pages) page.willReconnect = true;
    for (const context of this.#working) context.mayFail = true;
    kill(pid);
    // After a burst the senders pause, but only their jobs show that a tab has recovered.
    this.#quiet?.resolve();
    await this.#until("the pages to reconnect", () => pages.every(({ willReconnect }) => !willReconnect));
    for (const tab of this.#contexts.living("tab")) {
      const beforeTheKill = tab.accepted + SENDERS.length;
      await this.#until(`${tab.name} to recover or give up`, () => tab.isFinished || tab.accepted > beforeTheKill);
      if (!tab.isFinished) continue;
      tab.call("reload");
      await this.#until(`${tab.name} to reload`, () => tab.isDead && this.#contexts.living("tab").length >= TABS);
    }
    return pid;
  }

  #killBrowser() {
    if (this.#pid === undefined) return [];
    const family = processesOf(this.#pid);
    // The whole group at once, so that no process sees another die and shuts down cleanly.
    [-this.#pid, ...family].forEach(kill);
    this.#pid = undefined;
    return family;
  }

  async #restart() {
    const family = this.#killBrowser();
    await this.#until("the browser to end", () => !family.some(isRunning) && this.#contexts.living("home", "tab", "worker").length === 0);
    await this.#start();
    return `${family[0]} (${family.length} processes)`;
  }

  async #awaitEmptyBacklog(tab) {
    let backlog;
    await this.#until("an empty backlog", async () => {
      await pause(200);
      backlog = await this.#ask(tab, "backlog");
      return Object.values(backlog).every((count) => count === 0);
    }).catch((error) => { throw new Error(`${error.message}\nbacklog: ${JSON.stringify(backlog)}`); });
  }

  /** Nothing calls `poll` or `transmit`: the brokers have to finish their work unaided. */
  async #finish() {
    this.#isSending = false;
    await this.#until("the last jobs", () => this.#working.every(({ isFinished }) => isFinished));
    const [tab] = this.#contexts.living("tab");
    await this.#awaitEmptyBacklog(tab);
    const state = await this.#ask(tab, "inspect");
    for (const context of this.#working) await this.#ask(context, "ping"); // Collects their last problems.
    return { ...state, messages: [...state.messages, ...this.#effects], repeats: this.#requests - this.#effects.length };
  }
}
