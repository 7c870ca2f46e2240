/**
 * Every call that each verb makes to IndexedDB, Web Locks, BroadcastChannel and timers fails, once and for ever: in one way, or with WHOLE=1 in every way.
 * See fixtures/faults. SCENARIO (a pattern) and FAULT (part of a case's label) narrow it down.
 * Without WHOLE or SCENARIO, Firefox and WebKit run the scenarios of `CORE` in fixtures/fault-matrix-tests.mjs alone.
 */
import { test } from "node:test";
import { runScenarios } from "../../fixtures/fault-matrix-tests.mjs";
import { SCENARIOS } from "../../fixtures/faults/scenarios.mjs";
import { inPage } from "../../fixtures/harness.mjs";

inPage("every method of a broker and of a transaction has a scenario", async (h, _, scenarios) => {
  const broker = await h.open();
  const methods = (object) => Object.getOwnPropertyNames(Object.getPrototypeOf(object)).filter((name) => name !== "constructor" && typeof object[name] === "function");
  const verbs = (object) => [...methods(object), ...methods(object.delayed).map((name) => `delayed.${name}`)];
  const all = [...verbs(broker), ...(await broker.transaction(verbs)).map((name) => `${name}, in a transaction`)];
  const covered = scenarios.map((name) => (name.endsWith(", in a transaction") ? name : name.split(/[ ,]/)[0]));
  const noVerbs = ["noticed", "closed", "watched", "detectLoss", "addEventListener", "removeEventListener", "progress, in a transaction"];
  h.equal(all.filter((name) => !covered.includes(name) && !noVerbs.includes(name)).join(), "");
}, { argument: Object.keys(SCENARIOS) });

test("whichever call fails, nothing is lost or repeated, the code is right and the broker works afterwards", (context) =>
  runScenarios(context, 1));
