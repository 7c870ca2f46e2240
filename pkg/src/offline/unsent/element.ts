// The custom element and its properties.
import type { OfflineFetch } from "../types/fetch.js";
import type { StoredRequest } from "../../shared/types/request.js";
import type { PendingMessage } from "../../broker/index.js";
import type { UnsentTexts } from "../types/unsent.js";
import { type Properties, viewIn } from "./view.js";
import { invalid } from "../../shared/errors.js";
import { TEXTS } from "./texts.js";
import { notePasswords } from "./values.js";

const TAG = "pocket-unsent";

const RULES: Record<keyof Properties, [test: (value: object) => unknown, expected: string]> = {
  offline: [(value) => (value as OfflineFetch).unsent, "from createOfflineFetch"],
  label: [(value) => typeof value === "function", "a function"],
  texts: [
    (value) =>
      typeof value === "object" &&
      Object.entries(value).every(([name, text]) => name in TEXTS && typeof text === "string"),
    `an object with strings for any of ${Object.keys(TEXTS).join(", ")}`,
  ],
};

/** By element id, the properties that were set last. When htmx or Turbo replaces the body, no script sets those of the new element. */
const latest = new Map<string, Properties>();

// A server that renders the app has no HTMLElement.
const Base: typeof HTMLElement = globalThis.HTMLElement ?? Object;

/**
 * The element `<pocket-unsent>`. Setting a property to a wrong value throws InvalidArgument.
 *
 * When htmx or Turbo replaces the body, the new element takes over the properties of the old one. If a page has several elements, give each an `id`.
 *
 * A row shows the first 500 characters of the server's answer, and opens to the rest. Validation errors in JSON with `loc` and `msg`, such as FastAPI's, are
 * shown as field and message. The element never shows a field with `type="password"`, or one whose name ends like that of a password, a token or a card number.
 *
 * Style these parts with `::part()`:
 *
 * | Within | Parts |
 * |---|---|
 * | `panel` | `stale`, `problem`, `heading`, `list`, `more`, `dismiss-all` |
 * | `stale` | `warning`, `left`, `values`, `fill` |
 * | `row`, in `list` | `label`, `status`, `reason`, `quote`, `left`, `values`, `notice`, `retry`, `discard`, `fix`, `dismiss` |
 * | `quote` | `open`, `rest` |
 *
 * The part `problem` has the text `engine` and its cause. The button "Open again" is the part `fix`. A row also has its state as a part, such as `refused`.
 */
export class PocketUnsent extends Base {
  /** Whose unsent requests it shows. */
  declare offline: OfflineFetch | null | undefined;
  /**
   * Names a row. If it is not set or returns nothing, the default applies. With `forms()`, that is the page's heading, the pressed button and a typed value. The
   * heading and the button stay in `localStorage` while the form is queued or has a receipt. Any other request is named by its first two values other than an id,
   * or by its path if it has none.
   *
   * For a form that was sent, `row` has only `messageId`, `body` and empty `headers`. `row.body.body` then has the fields without secrets: as flat JSON with
   * string values if the request was JSON, and otherwise URL-encoded.
   */
  declare label: ((row: PendingMessage<StoredRequest>) => string | undefined) | null | undefined;
  /** Replaces any of its words. */
  declare texts: Partial<UnsentTexts> | null | undefined;
  readonly #own: Properties = {};
  readonly #show = viewIn(this.attachShadow({ mode: "open" }));

  constructor() {
    super();
    for (const name of Object.keys(RULES) as (keyof Properties)[]) {
      // A script may have set it before the element was defined.
      const [early, [test, expected]] = [this[name], RULES[name]];
      const set = (value: object | null): void => {
        if (value != null && !test(value)) throw invalid(name, `must be ${expected}`);
        Reflect.set(this.#own, name, value);
        this.connectedCallback();
      };
      Object.defineProperty(this, name, { get: () => this.#properties[name], set });
      if (early) set(early);
    }
  }

  get #properties(): Properties {
    return "offline" in this.#own ? this.#own : { ...latest.get(this.id), ...this.#own };
  }

  /** Called by the browser. */
  connectedCallback(): void {
    if (!this.isConnected) return;
    latest.set(this.id, this.#properties);
    this.#show(this.#properties);
  }

  /** Called by the browser. */
  disconnectedCallback(): void {
    this.#show({});
  }
}

declare global {
  interface HTMLElementTagNameMap {
    "pocket-unsent": PocketUnsent;
  }
}

export function defineElement(): void {
  if (!globalThis.customElements || customElements.get(TAG)) return;
  customElements.define(TAG, PocketUnsent);
  // A click may submit the form, or reveal the password by changing its type.
  for (const type of ["input", "click", "submit"]) addEventListener(type, notePasswords, true);
}
