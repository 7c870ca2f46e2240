// Keeps the panel current.
import type { Row } from "../fetch/host.js";
import { onNewElements } from "../forms/controls.js";
import { type Field, fieldsOf } from "../forms/fields.js";
import type { UnsentTexts } from "../types/unsent.js";
import { isLasting } from "../util/failures.js";
import { type BrokerError, safely } from "../../shared/errors.js";
import type { Entry } from "../util/forms-hook.js";
import type { OfflineFetch } from "../types/fetch.js";
import { labelOf, withStoredReason } from "./describe.js";
import { followFix } from "./fix.js";
import { drawList, drawWarning } from "./list.js";
import { add, part } from "./parts.js";
import { type Stale, staleOf } from "./stale.js";
import { STYLE, TEXTS } from "./texts.js";
import { offlineHooksOf } from "../hooks.js";

export interface Properties {
  offline?: OfflineFetch;
  label?: (row: Row) => string | undefined;
  texts?: Partial<UnsentTexts>;
}

/** Returns the function that shows the list of an offline fetch, and keeps it current until the next call. */
export function viewIn(root: ShadowRoot): (properties: Properties) => void {
  // A Content Security Policy may forbid a style element, but Safari before 16.4 has nothing else.
  if (root.adoptedStyleSheets) {
    root.adoptedStyleSheets = [new CSSStyleSheet()];
    root.adoptedStyleSheets[0]?.replaceSync(STYLE);
  } else part(root, "style", "style", STYLE);
  const live = add(root, "div");
  live.setAttribute("aria-live", "polite");
  let watching: AbortController | undefined;

  return (properties): void => {
    watching?.abort();
    watching = new AbortController();
    if (properties.offline) follow(live, properties.offline, properties, watching.signal);
    else live.replaceChildren();
  };
}

/** Takes the place of a list that can't be read, because an empty panel would say that everything is sent. */
function drawProblem(live: HTMLElement, error: unknown, text: string): void {
  live.replaceChildren();
  if (isLasting(error)) part(part(live, "section", "panel"), "p", "problem", problemOf(error, text));
}

const problemOf = ({ details, message }: BrokerError, text: string): string =>
  `${text} ${details["advice"] ?? message}`;

function follow(live: HTMLElement, offline: OfflineFetch, properties: Properties, signal: AbortSignal): void {
  const texts = { ...TEXTS, ...properties.texts };
  const label = (entry: Entry): string => safely(() => properties.label?.(entry.row)) || labelOf(entry, texts.deletion);
  const context = { offline, texts, label, redraw };
  const complete = offlineHooksOf(offline).forms?.panel(offline, redraw, signal);
  let knownFields = new Map<string, Field[]>();
  let latestTurn = 0;
  let forms: HTMLFormElement[] = [];

  async function entryOf(row: Row): Promise<Entry> {
    const known = knownFields.get(row.messageId);
    // A large body is missing until the engine has loaded.
    const fields = known?.length ? known : await fieldsOf(row.body).catch(() => []);
    return { key: row.messageId, row: withStoredReason(row), fields };
  }

  async function redraw(): Promise<void> {
    const turn = ++latestTurn;
    const rows = offline.unsent.getSnapshot();
    if (!rows) return drawProblem(live, offline.unsent.error, texts.engine);
    const unsent = await Promise.all(rows.map(entryOf));
    if (turn !== latestTurn) return;
    knownFields = new Map(unsent.map(({ key, fields }) => [key, fields]));
    const { entries, fromHere } = (await complete?.(unsent)) ?? { entries: unsent, fromHere: [] };
    if (signal.aborted || turn !== latestTurn) return;
    let stale: Stale | undefined;
    if (document.readyState !== "loading") {
      void followFix(offline, entries);
      // A form with a malformed action must not hide the list.
      stale = safely(() => staleOf(fromHere));
    }
    if (entries.length === 0 && !stale) return live.replaceChildren();
    const panel = part(live, "section", "panel");
    drawWarning(panel, stale, context);
    const error = offlineHooksOf(offline).engineError;
    part(panel, "p", "problem", isLasting(error) ? problemOf(error, texts.engine) : "");
    drawList(panel, entries, context);
  }

  const observer = onNewElements(() => {
    const before = forms;
    forms = [...document.forms];
    if (forms.length !== before.length || forms.some((form, index) => form !== before[index])) void redraw();
  });
  const unsubscribe = offline.unsent.subscribe((_) => void redraw());
  signal.onabort = (): void => {
    unsubscribe();
    observer.disconnect();
  };
  for (const type of ["online", "offline", "DOMContentLoaded", "pageshow", "storage"])
    addEventListener(type, redraw, { signal });
}
