/**
 * A live view of a broker, for development and support. Importing this module defines the custom element `<broker-inspector>`.
 * Where there is no DOM (Node, workers), the import does nothing.
 *
 * @packageDocumentation
 */
import { brokerDatabases } from "./databases.js";
import type { Broker } from "../broker/index.js";
import { outsideAngular } from "../shared/zones.js";

const Base = (globalThis.HTMLElement ?? Object) as typeof HTMLElement;

/**
 * The element `<broker-inspector>`. Give it a {@link BrokerInspector.broker | broker} or the name of a
 * {@link BrokerInspector.db | database}. It reads only while it is in a document, and displays errors instead of throwing them.
 * The attribute `conversation`, with a conversation's id or handle, opens its timeline.
 *
 * Each view keeps its search and filters while another is shown. The element leaves the page's address alone, unless it has the attribute `history`.
 * Then it keeps its view and filters in the address's fragment, so that a reload, Back and links work. Use that only on a page that has no router.
 */
export class BrokerInspector extends Base {
  /** The attributes that the element reacts to. */
  static readonly observedAttributes = ["db", "readonly", "conversation", "history"];

  readonly #root = this.attachShadow({ mode: "open" });
  #broker: Broker | undefined;

  /** The open broker to show. Takes precedence over `db`. The element never closes it. Default: none. */
  get broker(): Broker | undefined {
    return this.#broker;
  }

  /** Shows another broker, or falls back to `db`. */
  set broker(broker: Broker | null | undefined) {
    this.#broker = broker ?? undefined;
    this.#update();
  }

  /**
   * Reflects the `db` attribute: the name of an existing broker, which the element opens with default options and closes when it is
   * removed. A missing database is not created. In a page that opens the broker itself, set `broker` instead. Default: null.
   */
  get db(): string | null {
    return this.getAttribute("db");
  }

  /** Sets or removes the `db` attribute. */
  set db(name: string | null | undefined) {
    if (name == null) this.removeAttribute("db");
    else this.setAttribute("db", name);
  }

  /** Reflects the `readonly` attribute, which hides every action that changes something. Default: false. */
  get readOnly(): boolean {
    return this.hasAttribute("readonly");
  }

  /** Sets or removes the `readonly` attribute. */
  set readOnly(isReadOnly: boolean) {
    this.toggleAttribute("readonly", Boolean(isReadOnly));
  }

  /** Called by the browser: starts reading. */
  connectedCallback(): void {
    // A property that was set before this module loaded hides the accessor.
    for (const name of ["broker", "db", "readOnly"] as const) {
      if (!Object.hasOwn(this, name)) continue;
      const value = this[name];
      Reflect.deleteProperty(this, name);
      Reflect.set(this, name, value);
    }
    this.#update();
  }

  /** Called by the browser: stops reading, and closes the broker if it was opened for `db`. */
  disconnectedCallback(): void {
    // Even if it was only moved: the browser has then silently reset its scroll positions, and its dialog is no longer modal.
    void import("./mount.js").then(({ unmount }) => unmount(this.#root));
  }

  /** Called by the browser: applies the new value. */
  attributeChangedCallback(): void {
    this.#update();
  }

  #update(): void {
    // Bundled into this file, but evaluated on first use: the libraries look at browser globals as they load.
    void import("./mount.js").then(({ mount }) => {
      const settings = { isReadOnly: this.readOnly, hasHistory: this.hasAttribute("history"), conversation: this.getAttribute("conversation") };
      if (this.isConnected) outsideAngular(() => mount(this.#root, this.#broker, this.db, settings));
    });
  }
}

/**
 * The names of this origin's broker databases, sorted. They are recognised by the names of their object stores: no record is read,
 * and nothing is created or upgraded. A database that does not open within 5 s is left out. Errors: StorageUnavailable.
 */
export function listBrokers(): Promise<string[]> {
  return brokerDatabases();
}

declare global {
  interface HTMLElementTagNameMap {
    "broker-inspector": BrokerInspector;
  }
}

if (globalThis.customElements !== undefined && customElements.get("broker-inspector") === undefined) {
  customElements.define("broker-inspector", BrokerInspector);
}
