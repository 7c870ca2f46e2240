// @ts-check
// Opens the queues that the tabs share, and wires the controls.
import { act, actInTurn, onPress } from "./actions.js";
import { byId, setText } from "./dom.js";
import { wireErrorQueue } from "./error-queue.js";
import { logQueueDisabled, wireQueueNotices } from "./queue-notices.js";
import * as jobs from "./tabs-jobs.js";
import { liveTabs } from "./tabs-view.js";
import { log, logRefusal, logResult } from "./view-log.js";
import { counted, reason } from "./words.js";

/** @typedef {import("./broker.js").Broker} Broker */

/** For whoever waits for the page: "done" once it can be used. */
const outcome = document.documentElement.dataset;
const tab = crypto.randomUUID().slice(0, 4);

/** @param {string} id */
const input = (id) => /** @type {HTMLInputElement} */ (byId(id));
/** @param {string} id */
const numberIn = (id) => Number(/** @type {HTMLInputElement | HTMLSelectElement} */ (byId(id)).value);

/** Why new work will not start here, if it won't. */
function idleHint() {
  if (input("paused").checked) return " Nothing runs until you switch “Pause every tab” off.";
  return input("working").checked ? "" : " This tab runs nothing until you switch “Work here” on.";
}

/** @param {Broker} broker */
function wireJobs(broker) {
  const form = /** @type {HTMLFormElement} */ (byId("jobs-form"));
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    void act("Add jobs", async () => {
      const count = numberIn("count");
      const lane = /** @type {HTMLSelectElement} */ (byId("lane")).value;
      const lanes = lane ? [lane] : jobs.LANES;
      for (const each of lanes) await jobs.addJobs(broker, each, count, false);
      log(`${counted(count * lanes.length, "job")} added to ${lanes.join(", ")}.${idleHint()}`);
    });
  });
  onPress("add-bad", "Add a failing job", async () => {
    const lane = /** @type {HTMLSelectElement} */ (byId("lane")).value || jobs.LANES[0] || "";
    await jobs.addJobs(broker, lane, 1, true);
    log(`A failing job was added to ${lane}.${idleHint()}`);
  });
  onPress("set-timer", "Set a timer", async () => {
    if (!input("seconds").reportValidity()) return;
    const seconds = numberIn("seconds");
    await jobs.setTimer(broker, seconds);
    log(`A timer was set. In ${seconds} s it adds a job, which any tab can run.${idleHint()}`);
  });
  onPress("forget", "Empty the list", () => jobs.forgetDone(broker));
}

/** @param {Broker} broker @param {() => void} refresh */
function wireWork(broker, refresh) {
  /** @type {string[]} */
  const inHand = [];
  const readers = /** @type {HTMLSelectElement} */ (byId("readers"));
  const isOn = input("working");
  /** @type {import("./broker.js").Activation | undefined} */
  let activation;

  /** @param {string} what @param {boolean} isBegun */
  function told(what, isBegun) {
    if (isBegun) inHand.push(what);
    else inHand.splice(inHand.indexOf(what), 1);
    setText(byId("in-hand"), inHand.length > 0 ? inHand.join(", ") : "nothing");
    refresh();
  }

  function start() {
    activation = jobs.work(broker, {
      tab,
      maxReaders: Number(readers.value),
      pause: () => numberIn("pace"),
      fails: () => input("fails").checked,
      told,
    });
    activation.done.catch((error) => {
      isOn.checked = false;
      logRefusal("Work here", error);
    });
    log(`This tab runs jobs, ${readers.value} at a time.${idleHint()}`);
  }

  // One change after the other, so that the last one wins.
  let last = Promise.resolve();
  function restart() {
    last = last.then(() => act("Work here", async () => {
      await activation?.stop();
      activation = undefined;
      if (isOn.checked) start();
      else log("This tab runs no jobs until you switch “Work here” on.");
    })).finally(refresh);
  }
  for (const control of [isOn, readers]) control.addEventListener("change", restart);
  input("paused").addEventListener("change", () => void act("Pause every tab", async () => {
    const isPaused = input("paused").checked;
    await broker.alterQueue(jobs.JOBS, { activation: isPaused ? "off" : "on" });
    log(isPaused ? "Paused in every tab." : "No longer paused.");
  }).finally(refresh));
  broker.addEventListener("message-failed", ({ detail }) => {
    const error = /** @type {{ message?: string }} */ (detail.error);
    const next = { immediate: "The job is retried at once.", delayed: "Its lane waits; the others go on.", "error-queue": "The job moves to the error queue.", rollback: "", hold: "" }[detail.next];
    if (detail.queue === jobs.JOBS) log(`Attempt ${detail.attempts}: ${error?.message}. ${next}`, { kind: "note" });
  });
  start();
}

/** @param {Broker} broker */
function wirePoison(broker) {
  onPress("fail-once", "Roll back once", () => jobs.failOnce(broker), actInTurn);
  onPress("fail-until-off", "Roll back until off", () => jobs.failUntilOff(broker), actInTurn);
  onPress("succeed", "Receive and commit", async () => {
    const count = await jobs.succeedOnce(broker);
    logResult(count, "Received and committed: the counter is back at 0.", `The queue ${jobs.FRAGILE} is empty. “Roll back once” adds a message.`);
  }, actInTurn);
}

/** @param {Broker} broker */
function wirePage(broker) {
  onPress("start-over", "Start over", async () => {
    await jobs.forgetEverything(broker);
    location.reload();
  });
  wireQueueNotices((action) => action(broker));
  broker.addEventListener("queue-disabled", logQueueDisabled);
  broker.addEventListener("close", ({ detail }) => {
    byId("panels").inert = true;
    setText(byId("state"), `The broker was closed (${detail.reason}). Reload the page to go on.`);
  });
}

async function start() {
  try {
    setText(byId("tab"), tab);
    document.title = `Tab ${tab} · ${document.title}`;
    const broker = await jobs.openJobs();
    const view = liveTabs(broker, (error) => logRefusal("Reading the queues", error));
    wireJobs(broker);
    wireErrorQueue((action) => action(broker), "went back to the front of its lane");
    wirePoison(broker);
    wirePage(broker);
    await view.showNow();
    // Only now does the page know whether every tab is paused.
    wireWork(broker, view.refresh);
    setText(byId("state"), "");
    const panels = byId("panels");
    panels.inert = false;
    panels.removeAttribute("aria-busy");
    outcome.opened = "done";
  } catch (error) {
    setText(byId("state"), `The page could not start. ${reason(error)}`);
    outcome.opened = `failed: ${reason(error)}`;
  }
}

void start();
