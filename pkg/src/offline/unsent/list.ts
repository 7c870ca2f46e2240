// Draws the panel: its warning, its rows, and the buttons for all of them.
import type { Entry } from "../util/forms-hook.js";
import { outageStates, stateOf } from "./describe.js";
import { fill, isKeptOnStalePage } from "./fill.js";
import { correction } from "./fix.js";
import { drawValues, part } from "./parts.js";
import { type Context, drawRow } from "./row.js";
import type { Stale } from "./stale.js";
import { leftOf } from "./values.js";
import { offlineHooksOf } from "../hooks.js";

/** So many rows show until the user opens the list. */
const FEW = 3;

export function drawWarning(panel: HTMLElement, stale: Stale | undefined, context: Context): void {
  const warning = part(panel, "div", "stale", stale ? undefined : "");
  if (!stale) return;
  const { texts } = context;
  const { entry, form, isFilled } = stale;
  part(warning, "p", "warning", `${texts.stale}\n${context.label(entry)}`);
  drawValues(warning, texts.left, isFilled ? leftOf(entry) : []);
  part(warning, "button", "fill", isFilled ? "" : texts.fill).onclick = (): void => {
    fill(form, entry, isKeptOnStalePage);
    stale.isFilled = true;
    stale.isLacking = leftOf(entry).length > 0;
    context.redraw();
  };
}

/** `entries` has the receipts last. */
export function drawList(panel: HTMLElement, entries: Entry[], context: Context): void {
  const { texts, offline } = context;
  const sent = entries.flatMap(({ receipt }) => receipt?.id ?? []);
  const heading = sent.length < entries.length ? texts.heading : texts.sentHeading;
  part(panel, "p", "heading", entries.length > 0 ? heading : "");
  const list = part(panel, "ul", "list");
  list.tabIndex = -1;
  const isOpen = panel.querySelector("[aria-expanded=true]") !== null;
  const focused = panel.querySelector<HTMLElement>(":focus");
  const urgency = ({ key, row }: Entry): number => (key === correction?.id ? 2 : Number(row.state === "failed"));
  const shown = isOpen ? entries : [...entries].sort((one, other) => urgency(other) - urgency(one)).slice(0, FEW);
  drawRows(list, entries, new Set(shown), context);

  const count = `${isOpen ? texts.fewer : texts.more} (${entries.length})`;
  const more = part(panel, "button", "more", entries.length > FEW ? count : "");
  more.setAttribute("aria-expanded", String(isOpen));
  list.setAttribute("aria-live", "polite");
  more.onclick = (): void => {
    more.setAttribute("aria-expanded", String(!isOpen));
    drawList(panel, entries, context);
    // A screen reader would read out every row.
    list.setAttribute("aria-live", "off");
    if (!isOpen) list.focus();
  };
  part(panel, "button", "dismiss-all", sent.length > 1 ? texts.dismissAll : "").onclick = (): unknown =>
    offlineHooksOf(offline).forms?.receipts.dismiss(sent);
  if (focused?.offsetHeight === 0) list.focus();
}

function drawRows(list: HTMLElement, entries: Entry[], shown: Set<Entry>, context: Context): void {
  const old = new Map([...list.querySelectorAll("li")].map((item) => [item.id, item]));
  const items = new Map<string | null, HTMLElement>();
  const outages = outageStates(entries.map(({ row }) => row));
  let previous: HTMLElement | undefined;
  for (const entry of entries) {
    const { key, row, receipt } = entry;
    // There may be hundreds.
    if (receipt && !shown.has(entry)) continue;
    const item =
      old.get(key) ??
      list.insertBefore(document.createElement("li"), previous ? previous.nextSibling : list.firstChild);
    item.id = key;
    item.hidden = !shown.has(entry);
    drawRow(item, entry, receipt ? "sent" : stateOf(row, items.get(row.blockedBy)?.dataset["state"], outages), context);
    items.set(key, item);
    previous = item;
  }
  for (const [key, item] of old) if (!items.has(key)) item.remove();
}
