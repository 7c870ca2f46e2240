// @ts-check
// Says which queues are off or paused, whoever has caused that: this page, another tab or the inspector.
import { act } from "./actions.js";
import { el, keyed, setText } from "./dom.js";
import { log } from "./view-log.js";

/** @typedef {import("./broker.js").Broker} Broker */
/** @typedef {import("./broker.js").QueueInfo} QueueInfo */

/** So many rollbacks in a row switch a queue off. */
export const ROLLBACKS = 5;

const STATES = {
  poisoned: { is: "is off after five rollbacks in a row", button: "Switch it on" },
  off: { is: "is off", button: "Switch it on" },
  paused: { is: "is paused, so no tab handles its messages", button: "Resume it" },
};

/** @param {QueueInfo} queue @returns {keyof typeof STATES | undefined} */
function stateOf({ isReceiveEnabled, isActivationEnabled, consecutiveRollbacks }) {
  if (!isReceiveEnabled) return consecutiveRollbacks >= ROLLBACKS ? "poisoned" : "off";
  return isActivationEnabled ? undefined : "paused";
}

/** Fills each element that has `data-queues` with the notices of the queues that it names. @param {readonly QueueInfo[]} queues */
export function showQueueNotices(queues) {
  for (const list of /** @type {NodeListOf<HTMLElement>} */ (document.querySelectorAll("[data-queues]"))) {
    const names = list.dataset.queues?.split(" ");
    const stopped = queues.flatMap((queue) => {
      const state = stateOf(queue);
      return state && names?.includes(queue.name) ? { name: queue.name, state } : [];
    });
    keyed(list, stopped, {
      key: ({ name }) => name,
      create: () => el("p", { class: "notice" }, el("span"), el("button", { type: "button", class: "small" })),
      update(notice, { name, state }) {
        notice.dataset.state = state;
        setText(notice.querySelector("span"), `The queue ${name} ${STATES[state].is}.`);
        setText(notice.querySelector("button"), STATES[state].button);
        notice.querySelector("button")?.setAttribute("aria-label", `${STATES[state].button}: ${name}`);
      },
      rest: list,
    });
  }
}

/** @param {(action: (broker: Broker) => Promise<void>) => Promise<void>} withBroker */
export function wireQueueNotices(withBroker) {
  document.addEventListener("click", ({ target }) => {
    const button = /** @type {Element} */ (target).closest("[data-queues] button");
    const { key: name, state } = button?.parentElement?.dataset ?? {};
    if (!name) return;
    void act(button?.ariaLabel ?? name, async () => {
      await withBroker((broker) =>
        broker.alterQueue(name, state === "paused" ? { activation: "on" } : { status: "on" }),
      );
      log(`The queue ${name} is ${state === "paused" ? "no longer paused" : "on again"}.`);
    });
  });
}

/** Listens to `queue-disabled`. @param {{ detail: { queue: string, reason: string } }} event */
export function logQueueDisabled({ detail: { queue, reason } }) {
  const why = reason === "poison" ? " after five rollbacks in a row" : "";
  log(`The queue ${queue} was switched off${why}.`, { kind: "note", data: { reason } });
}
