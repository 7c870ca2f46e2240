/**
 * Every call that each verb makes to IndexedDB, Web Locks, BroadcastChannel and timers fails, once and for ever: in one way, or with WHOLE=1 in every way.
 * See fixtures/faults. SCENARIO (a pattern) picks other scenarios than those of PATHS, and FAULT (part of a case's label) narrows them down.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SCENARIOS } from "../../fixtures/faults/scenarios.mjs";
import { browserName, inPage, launchWith, newPage, newPrivatePage } from "../../fixtures/harness.mjs";

launchWith({ webkit: { visible: true } });

/** One scenario for each way in which the engine uses the browser. The other verbs take the same ways, and `make soak` picks among them. */
const PATHS = [
  "openBroker", "deleteBroker", "send", "send, in a transaction", "send, a large Blob", "receive, in a transaction", "receive, by a lease",
  "receive, woken by another context", "select", "activate", "poll, by the broker's own timer", "relay",
];
const { SCENARIO } = process.env;
const names = SCENARIO ? Object.keys(SCENARIOS).filter((name) => new RegExp(SCENARIO).test(name)) : PATHS;

inPage("every method of a broker and of a transaction has a scenario", async (h, _, scenarios) => {
  const broker = await h.open();
  const methods = (object) => Object.getOwnPropertyNames(Object.getPrototypeOf(object)).filter((name) => name !== "constructor" && typeof object[name] === "function");
  const verbs = (object) => [...methods(object), ...methods(object.delayed).map((name) => `delayed.${name}`)];
  const all = [...verbs(broker), ...(await broker.transaction(verbs)).map((name) => `${name}, in a transaction`)];
  const covered = scenarios.map((name) => (name.endsWith(", in a transaction") ? name : name.split(/[ ,]/)[0]));
  const noVerbs = ["noticed", "closed", "watched", "detectLoss", "addEventListener", "removeEventListener", "progress, in a transaction"];
  h.equal(all.filter((name) => !covered.includes(name) && !noVerbs.includes(name)).join(), "");
}, { argument: Object.keys(SCENARIOS) });

test("whichever call fails, nothing is lost or repeated, the code is right and the broker works afterwards", async (context) => {
  assert.ok(names.length > 0, "SCENARIO matches nothing");
  // Thousands of cases open a database each, which is quicker in a private window.
  const { page, close } = await (browserName === "chromium" ? newPrivatePage() : newPage());
  const frames = (method, ...args) =>
    page.evaluate(
      `import("/fixtures/faults/frames.mjs").then((frames) => frames.${method}(...${JSON.stringify(args)}))`,
    );
  await frames("start", names, { only: process.env.FAULT ?? "", isWhole: Boolean(process.env.WHOLE) });
  let total = 0;
  for (const name of names) {
    await context.test(name, async (scenario) => {
      let result;
      while (!result) result = await frames("resultOf", name);
      const { failure, calls, cases, struck } = result;
      if (failure) assert.fail(failure);
      assert.ok(calls > 0 && struck >= 0.9 * cases, `only ${struck} of ${cases} faults struck`);
      scenario.diagnostic(`${calls} calls, ${struck} of ${cases} faults struck`);
      total += struck;
    });
  }
  context.diagnostic(`${total} cases`);
  await close();
});
