// Draws one unsent request or receipt.
import { isForm } from "../forms/fields.js";
import type { UnsentState, UnsentTexts } from "../types/unsent.js";
import type { Entry } from "../util/forms-hook.js";
import type { OfflineFetch } from "../types/fetch.js";
import { reasonOf } from "./describe.js";
import { openForm } from "./fix.js";
import { drawQuote, drawValues, part } from "./parts.js";
import { leftOf } from "./values.js";
import { offlineHooksOf } from "../hooks.js";

export interface Context {
  offline: OfflineFetch;
  texts: Required<UnsentTexts>;
  label(entry: Entry): string;
  redraw(): void;
}

export function drawRow(item: HTMLElement, entry: Entry, state: UnsentState | "sent", context: Context): void {
  const { offline, texts } = context;
  const { row, receipt } = entry;
  const { messageId } = row;
  const label = context.label(entry);
  const isRefused = state === "refused";
  const isSuperseded = state === "superseded";
  const isFailed = row.state === "failed";
  const doubt =
    isFailed && row.mayBeApplied && state !== "unsure" && !isSuperseded
      ? ` ${isRefused ? texts.earlier : texts.unsure}`
      : "";
  const hasReason = isRefused || (state === "unsure" && row.headers["HttpBody"]);
  const notify = (text: string): unknown => part(item, "p", "notice", text);
  item.setAttribute("part", `row ${state}`);
  part(item, "p", "label", label);
  // Each retry changes the words of a row that waits.
  part(item, "p", "status", texts[state] + doubt).setAttribute("aria-live", isFailed ? "polite" : "off");
  drawQuote(item, hasReason ? reasonOf(row) : (receipt?.said ?? ""), texts.more);
  // No retry brings these values back, so the user gets to read them.
  drawValues(item, isSuperseded ? "" : texts.left, isSuperseded ? entry.fields : leftOf(entry));
  if (item.dataset["state"] !== state) notify("");
  item.dataset["state"] = state;

  const button = (name: string, text: string, act: () => Promise<unknown>): void => {
    const element = part(item, "button", name, text);
    element.setAttribute("aria-label", `${text}: ${label}`);
    // `disabled` would drop the focus at each attempt.
    element.setAttribute("aria-disabled", String(row.running === true));
    element.onclick = ({ detail }): void => {
      // The second click of a double click may land on the row that has moved up.
      if (detail < 2) act().catch(() => notify(texts.error));
    };
  };
  if (receipt) {
    button("fix", texts.reopen, async () => openForm(offline, entry));
    button("dismiss", texts.dismiss, async () => offlineHooksOf(offline).forms?.receipts.dismiss([messageId]));
    return;
  }
  if (isSuperseded) item.querySelector("[part=retry]")?.remove();
  else button("retry", texts.retry, async () => offline.retry({ messageId: row.blockedBy ?? messageId }));
  button("discard", texts.discard, async () => {
    if (!confirm(`${texts.confirm}\n${label}${row.mayBeApplied ? `\n${texts.earlier}` : ""}`)) return;
    // On a link that stalls, the call may wait for the engine's download.
    notify(texts.discarding);
    if ((await offline.cancel({ messageId })) === 0) notify(texts.held);
  });
  if (isFailed && isForm(row.body)) button("fix", texts.fix, async () => openForm(offline, entry));
  else item.querySelector("[part=fix]")?.remove();
}
