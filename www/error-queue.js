// @ts-check
// The buttons Retry and Discard in the table of an error queue.
import { act } from "./actions.js";
import { byId } from "./dom.js";
import { log } from "./view-log.js";

/** @typedef {import("./broker.js").Broker} Broker */

/**
 * @param {(action: (broker: Broker) => Promise<void>) => Promise<void>} withBroker
 * @param {string} [retried] what the log says of a message that went back
 */
export function wireErrorQueue(withBroker, retried) {
  byId("failed").addEventListener("click", (event) => {
    const button = /** @type {Element} */ (event.target).closest("button");
    const { message: messageId, what } = button?.closest("tr")?.dataset ?? {};
    if (!button || !messageId) return;
    void act(button.getAttribute("aria-label") ?? "", () =>
      withBroker(async (broker) => {
        const isRetry = button.dataset.action === "return";
        const count = await (isRetry ? broker.returnToSource({ messageId }) : broker.discardFailed({ messageId }));
        if (count > 0) {
          const result = isRetry ? retried : "was discarded";
          if (result) log(`“${what}” ${result}.`);
        } else if (await broker.failed({ messageId }).first()) {
          log(`“${what}” stays in the error queue: its destination is still missing.`, { kind: "note" });
        } else {
          log(`“${what}” has already left the error queue.`, { kind: "note" });
        }
      }),
    );
  });
}
