// Draws the list. A row keeps its elements, so the focus stays, and a screen reader hears only what has changed.
import type { Row } from "../fetch/host.js";
import { type Field, fieldsOf, isForm } from "../forms/fields.js";
import type { OfflineFetch } from "../types/fetch.js";
import type { UnsentState, UnsentTexts } from "../types/unsent.js";
import { safely } from "../util/errors.js";
import { labelOf, outageStates, reasonOf, stateOf, withStoredReason } from "./describe.js";
import { followFix, openForm } from "./fix.js";
import { STYLE, TEXTS } from "./texts.js";

export interface Properties {
  offline?: OfflineFetch;
  label?: (row: Row) => string | undefined;
  texts?: Partial<UnsentTexts>;
}

/** By message id. */
const knownFields = new Map<string, Field[]>();

/** The child with that part name, which is added if it is missing. An empty `text` hides it. */
function part(parent: ParentNode, tag: string, name: string, text?: string): HTMLElement {
  const child = parent.querySelector<HTMLElement>(`[part=${name}]`) ?? parent.appendChild(document.createElement(tag));
  child.setAttribute("part", name);
  child.hidden = text === "";
  if (text !== undefined && text !== child.textContent) child.textContent = text;
  return child;
}

async function withFields(row: Row): Promise<[Row, Field[]]> {
  const fields = knownFields.get(row.messageId) ?? (await fieldsOf(row.body).catch(() => []));
  // A large body is missing until the engine has loaded.
  if (fields.length > 0) knownFields.set(row.messageId, fields);
  return [row, fields];
}

/** Returns the function that shows the list of an offline fetch, and keeps it current until the next call. */
export function viewIn(root: ShadowRoot): (properties: Properties) => void {
  // A Content Security Policy may forbid a style element, but Safari before 16.4 has nothing else.
  if (root.adoptedStyleSheets) {
    root.adoptedStyleSheets = [new CSSStyleSheet()];
    root.adoptedStyleSheets[0]?.replaceSync(STYLE);
  } else part(root, "style", "style", STYLE);
  const live = root.appendChild(document.createElement("div"));
  live.setAttribute("aria-live", "polite");
  let watching: AbortController | undefined;

  return (properties): void => {
    watching?.abort();
    watching = new AbortController();
    const [{ signal }, { offline }] = [watching, properties];
    if (!offline) {
      live.replaceChildren();
      return;
    }
    const draw = async (): Promise<void> => {
      const snapshot = offline.unsent.getSnapshot();
      const rows = await Promise.all((snapshot ?? []).map(withStoredReason).map(withFields));
      if (signal.aborted || snapshot !== offline.unsent.getSnapshot()) return;
      if (rows.length === 0) return live.replaceChildren();
      drawList(part(live, "section", "panel"), rows, properties);
      if (document.readyState !== "loading") await followFix(offline, rows);
    };
    signal.onabort = offline.unsent.subscribe((_) => void draw());
    for (const type of ["online", "offline", "DOMContentLoaded"]) addEventListener(type, draw, { signal });
  };
}

function drawList(panel: HTMLElement, rows: [Row, Field[]][], properties: Properties): void {
  const texts = { ...TEXTS, ...properties.texts };
  part(panel, "p", "heading", texts.heading);
  const list = part(panel, "ul", "list");
  const items = new Map([...list.querySelectorAll("li")].map((item) => [item.id, item]));
  const gone = new Set(items.values());
  const outages = outageStates(rows.map(([row]) => row));
  for (const [row, fields] of rows) {
    const item = items.get(row.messageId) ?? list.appendChild(document.createElement("li"));
    items.set(row.messageId, item);
    gone.delete(item);
    const label = safely(() => properties.label?.(row)) || labelOf(row, fields, texts.deletion);
    const ahead = items.get(row.blockedBy ?? "")?.dataset["state"];
    drawRow(item, row, label, stateOf(row, ahead, outages), texts, properties);
  }
  list.tabIndex = -1;
  for (const item of gone) {
    if (item.matches(":focus-within")) list.focus();
    knownFields.delete(item.id);
    item.remove();
  }
}

function drawRow(
  item: HTMLElement,
  row: Row,
  label: string,
  state: UnsentState,
  texts: UnsentTexts,
  { offline }: Properties,
): void {
  const { messageId } = row;
  const [isRefused, isFailed] = [state === "refused", row.state === "failed"];
  const doubt =
    isFailed && row.mayBeApplied && state !== "unsure" ? ` ${isRefused ? texts.earlier : texts.unsure}` : "";
  item.id = messageId;
  item.dataset["state"] = state;
  item.setAttribute("part", `row ${state}`);
  part(item, "p", "label", label);
  // Each retry changes the words of a row that waits.
  part(item, "p", "status", texts[state] + doubt).setAttribute("aria-live", isFailed ? "polite" : "off");
  part(item, "p", "reason", isRefused ? reasonOf(row) : "");

  const button = (name: "fix" | "retry" | "discard", act: () => Promise<unknown>): void => {
    const element = part(item, "button", name, texts[name]);
    element.setAttribute("aria-label", `${texts[name]}: ${label}`);
    // `disabled` would drop the focus at each attempt.
    element.setAttribute("aria-disabled", String(row.running));
    element.onclick = (): unknown => act().catch(() => part(item, "p", "reason", texts.error));
  };
  button("retry", async () => offline?.retry({ messageId: row.blockedBy ?? messageId }));
  button("discard", async () => {
    const question = `${texts.confirm}\n${label}${row.mayBeApplied ? `\n${texts.earlier}` : ""}`;
    if (confirm(question) && (await offline?.cancel({ messageId })) === 0) throw new Error();
  });
  if (isRefused && isForm(row.body)) button("fix", async () => openForm(row));
  else item.querySelector("[part=fix]")?.remove();
}
