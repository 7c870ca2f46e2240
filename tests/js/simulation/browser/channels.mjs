/** @import { Tab } from "./tab.mjs" */

/** A BroadcastChannel, or one end of a MessageChannel. */
class Port extends EventTarget {
  onmessage = null;
  #tab;
  #open;

  /**
   * @param {Tab} tab
   * @param {Set<Port>} open the ports that hear each other if their names are equal
   * @param {string} [name]
   */
  constructor(tab, open, name) {
    super();
    this.name = name;
    this.#tab = tab;
    this.#open = open.add(this);
    tab.onClose(() => this.close());
  }

  /** @param {unknown} message */
  postMessage(message) {
    if (!this.#open.has(this)) return;
    for (const port of this.#open) {
      if (port === this || port.name !== this.name) continue;
      const event = Object.assign(new Event("message"), { data: structuredClone(message) });
      port.#tab.soon(() => {
        if (!this.#open.has(port)) return;
        port.onmessage?.(event);
        port.dispatchEvent(event);
      });
    }
  }

  close() {
    this.#open.delete(this);
  }
}

/** @type {(tab: Tab, broadcasts: Set<Port>) => {BroadcastChannel: Function, MessageChannel: Function}} */
export const channelsFor = (tab, broadcasts) => ({
  BroadcastChannel: Port.bind(null, tab, broadcasts),
  MessageChannel: class {
    #pair = new Set();
    port1 = new Port(tab, this.#pair);
    port2 = new Port(tab, this.#pair);
  },
});
