// The kill test, which `make torture` runs: node tests/js/torture/run.mjs KILLS BROWSER…
import assert from "node:assert/strict";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { NAMES } from "../support/browsers.mjs";
import { scratchRoot } from "../support/scratch.mjs";
import { store, suiteName } from "../support/stores.mjs";
import { Torture } from "./torture.mjs";

const kills = Number(process.argv[2]);
const browsers = process.argv.slice(3);
if (!(kills > 0) || browsers.length === 0 || browsers.some((name) => !NAMES.includes(name))) {
  console.error(`usage: node tests/js/torture/run.mjs KILLS ${NAMES.join("|")}…`);
  process.exit(2);
}

/** Damages a sound result in each way that the audit has to notice. */
function checkTheAudit(ledger, state) {
  const { messages } = state;
  const one = messages.find(({ id, place }) => place === "server" && ledger.jobs[id].outcome === "accepted");
  const others = messages.filter((message) => message !== one);
  const relayed = messages.find(({ kind, place }) => kind === "stage" && place === "done ready");
  const notRelayed = messages.filter((message) => message !== relayed);
  const aborted = ledger.jobs.find(({ body, outcome }) => body.kind === "abort" && outcome === "accepted").body;
  for (const [damage, finding] of [
    [{ messages: others }, /in \[done ready\] instead/],
    [{ messages: [...messages, one] }, /server,server/],
    [{ messages: [...others, { ...one, place: "error ready" }] }, /error ready\] instead/],
    [{ messages: [...messages, { place: "done ready" }] }, /never sent/],
    [{ messages: messages.toReversed() }, /out of order/],
    [{ messages: messages.map((message) => ({ ...message, at: 0 })) }, /early/],
    [{ messages: notRelayed }, /application 2,done ready 2\] instead/],
    [{ messages: [...messages, relayed] }, /done ready 1,done ready 1/],
    [{ messages: [...notRelayed, relayed] }, /not in staging order/],
    [{ messages: [...messages, { ...relayed, ...aborted }] }, /in \[done ready 1\] instead of \[\]/],
    [{ counters: [{ ...state.counters[0], counter: -1 }] }, /the counter/],
  ]) assert.match(ledger.audit({ ...state, ...damage }).join(), finding);
}

for (const browser of browsers) {
  const suite = suiteName(browser, store);
  test(`after kills at random moments, every accepted message is where it belongs (${suite})`, async () => {
    const folder = await mkdtemp(join(scratchRoot(), "pocket-broker-torture-"));
    const torture = new Torture(browser, folder);
    const { ledger } = torture;
    let state;
    try {
      state = await torture.run(kills);
      assert.deepEqual(ledger.audit(state), []);
      checkTheAudit(ledger, state);
      assert.ok(state.repeats > 0, "no request was repeated, so nothing shows that the server acts once");
    } catch (error) {
      // No seed could repeat the timing of a kill, so the evidence is kept instead.
      await writeFile(join(folder, "ledger.json"), JSON.stringify({ jobs: ledger.jobs, state }));
      console.log(`The profile and the ledger are in ${folder}\ntorture ${suite}: 0 passed, 1 failed`);
      throw error;
    }
    await rm(folder, { recursive: true, maxRetries: 10 });
    const jobs = ["accepted", "rejected", "unknown"].map((outcome) => `${ledger.count(outcome)} ${outcome}`).join(", ");
    const relayed = state.messages.filter(({ place }) => place === "application").length;
    console.log(`${browser}: jobs: ${jobs}; ${state.messages.length} messages audited, ${relayed} of them relayed; ${state.repeats} requests repeated`);
    console.log(`torture ${suite}: 1 passed, 0 failed`);
  });
}
