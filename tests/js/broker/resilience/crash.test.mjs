/**
 * Tabs that die over their messages. In Chromium the devtools protocol crashes a page. Firefox has nothing of the kind: there the process
 * of the page is killed, by the id that it was seen to have when the page was opened. In WebKit the tab is closed: see fixtures/crashing.mjs.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { crash, discard, openTab } from "../../fixtures/crashing.mjs";
import { browserName, launchWith, newPage } from "../../fixtures/harness.mjs";

if (browserName === "webkit") launchWith({ webkit: { visible: true } });

// Reports: dexie/Dexie.js#1541
test("a page that crashes lets go of its groups: the lock wakes the reader that waits, not its poll (D21)", { timeout: 60_000 }, async () => {
  const name = `crash-${crypto.randomUUID()}`;
  const home = await newPage();
  await home.step(async (h, _, name) => {
    h.state.log = [];
    h.patch(LockManager.prototype, "request", (original) => function (lock, options, work) {
      return original.call(this, lock, options, (held) => {
        h.state.log.push(`${options.ifAvailable ? "tried" : "waited for"} ${lock.split(":").at(-1)}: ${held ? "granted" : "held elsewhere"}`);
        return work(held);
      });
    });
    const sleep = (ms, signal) => new Promise((resolve) => {
      const timer = setTimeout(() => { h.state.log.push(`slept ${ms} ms`); resolve(); }, 3_600_000);
      signal.addEventListener("abort", () => clearTimeout(timer));
    });
    // Nor may the periodic check of a lock request wake it, which does not go by that clock.
    h.stopTimers();
    h.state.broker = await h.open({ definitions: h.shop(), clock: { now: () => Date.now(), sleep } }, name);
    await h.order(h.state.broker, 1);
  }, name);
  const doomed = await openTab();
  const group = await doomed.step(async (h, pb, name) => {
    const broker = await pb.openBroker(name);
    return new Promise((resolve, reject) => {
      broker.transaction(async (tx) => {
        const [message] = await tx.receive("kitchen");
        await tx.send(message, "Confirm", "never");
        resolve(message.conversationGroupId);
        await new Promise(() => {});
      }).catch(reject);
    });
  }, name);
  const waiting = home.step(async (h) => {
    const [message] = await h.state.broker.receive("kitchen", { timeout: Infinity });
    return { at: Date.now(), log: h.state.log, group: message.conversationGroupId, answers: await h.state.broker.count("counter") };
  });
  await doomed.page.waitForFunction(`navigator.locks.query().then(({ pending }) => pending.some(({ name }) => name.endsWith("${group}")))`);
  const begun = Date.now();
  await crash(doomed);
  const seen = await waiting;
  console.log(`# the waiting reader had the messages ${seen.at - begun} ms after the crash was asked for`);
  assert.equal(seen.group, group);
  assert.ok(seen.log.includes(`waited for ${group}: granted`), seen.log.join(", "));
  assert.ok(!seen.log.some((entry) => entry.startsWith("slept")), seen.log.join(", "));
  assert.equal(seen.answers, 0, "what the page did never happened");
  await home.cleanUp();
  await discard(doomed);
  await home.close();
});
