// The frame around the views: tabs, status bar and the confirmation dialog.
import type { ComponentChildren, FunctionComponent } from "preact";
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import type { Broker } from "../index.js";
import { Confirm, type Action } from "./confirm.js";
import { InspectionContext, useRedraw, type Place } from "./context.js";
import { number } from "./format.js";
import { Monitor, type Snapshot } from "./monitor.js";
import { sum } from "./peers.js";
import { Archive } from "./views/archive.js";
import { Conversations } from "./views/conversations.js";
import { Delayed } from "./views/delayed.js";
import { Errors } from "./views/errors.js";
import { Groups } from "./views/groups.js";
import { Messages } from "./views/messages.js";
import { Outcomes } from "./views/outcomes.js";
import { Overview } from "./views/overview.js";
import { Pending } from "./views/pending.js";
import { Queues } from "./views/queues.js";
import { RunTimeline } from "./views/run.js";
import { Sagas } from "./views/sagas.js";
import { Timeline } from "./views/timeline.js";
import { Transmission } from "./views/transmission.js";

const VIEWS: Record<Place["view"], FunctionComponent> = { Overview, Sagas, Queues, Messages, Pending, Outcomes, Conversations, Groups, Delayed, Transmission, Errors, Archive };
const NAMES = Object.keys(VIEWS) as Place["view"][];
const OVERVIEW: Place = { view: "Overview" };
const CLOSED = {
  "closed": "The broker was closed.",
  "deleted": "The database was deleted.",
  "upgraded-elsewhere": "A newer version of pocket-broker has upgraded the database. Reload the page.",
  "storage-lost": "The browser has discarded the database.",
};

/** From the element's attributes. */
export interface Settings {
  isReadOnly: boolean;
  conversation: string | null;
}

/** `reopen` is offered once the broker has closed. */
export function App({ broker, settings: { isReadOnly, conversation }, reopen }: { broker: Broker; settings: Settings; reopen?: ComponentChildren }) {
  const redraw = useRedraw();
  const monitor = useMemo(() => new Monitor(broker, redraw), [broker]);
  useLayoutEffect(() => () => monitor.stop(), [monitor]);
  /** The places that links have led through since a tab was chosen. */
  const [trail, setTrail] = useState<Place[]>([]);
  const place = trail.at(-1) ?? OVERVIEW;
  const [visit, setVisit] = useState(0);
  const [action, confirm] = useState<Action>();
  const [outcome, setOutcome] = useState("");
  const tabs = useRef<HTMLDivElement>(null);
  const hasSagas = place.view === "Sagas" || monitor.snapshot?.queues.some(({ isSaga }) => isSaga);
  const names = NAMES.filter((view) => view !== "Sagas" || hasSagas);

  useLayoutEffect(() => {
    if (!conversation) return;
    setTrail([{ view: "Conversations", timeline: { conversation } }]);
    setOutcome("");
    setVisit((count) => count + 1);
  }, [conversation]);

  useLayoutEffect(() => confirm(undefined), [isReadOnly]);

  function go(to: Place, before = trail) {
    setTrail([...before, to]);
    // A link within a view starts it afresh. Its own tab leaves it as it is.
    if (Object.keys(to).length > 1) setVisit((count) => count + 1);
    setOutcome("");
    tabs.current?.querySelector<HTMLElement>(`#tab-${to.view}`)?.focus();
  }

  function onKeyDown(event: KeyboardEvent) {
    const index = names.indexOf(place.view);
    const target = { ArrowLeft: index - 1, ArrowRight: (index + 1) % names.length, Home: 0, End: -1 }[event.key];
    if (target === undefined || event.altKey || event.metaKey) return;
    event.preventDefault();
    go({ view: names.at(target) ?? place.view }, []);
  }

  if (monitor.closed) return <p class="banner" role="alert">{CLOSED[monitor.closed]} {reopen}</p>;
  const { snapshot } = monitor;
  const View = VIEWS[place.view];
  const previous = trail.at(-2) ?? { view: place.view };
  const back = { view: previous.timeline || previous.run ? "Back" : previous.view, go: () => go(previous, trail.slice(0, -2)) };
  return (
    <>
      <div ref={tabs} role="tablist" aria-label={`Views of the broker ${broker.name}`} onKeyDown={onKeyDown}>
        {names.map((view) => (
          <button id={`tab-${view}`} role="tab" aria-controls="view" aria-selected={view === place.view} tabIndex={view === place.view ? 0 : -1}
            onClick={() => go({ view }, [])}>
            {view}{snapshot && tabCount(view, snapshot)}
          </button>
        ))}
      </div>
      {monitor.error && <p class="banner" role="alert">{monitor.error}</p>}
      <div id="view" role="tabpanel" aria-labelledby={`tab-${place.view}`} tabIndex={place.view === "Overview" ? 0 : undefined}>
        {snapshot && (
          <InspectionContext.Provider value={{ ...snapshot, broker, monitor, place, go, back, isReadOnly, say: setOutcome, confirm }}>
            {place.run ? <RunTimeline key={visit} {...place.run} /> : place.timeline ? <Timeline key={visit} subject={place.timeline} /> : <View key={visit} />}
          </InspectionContext.Provider>
        )}
      </div>
      <div class="statusbar"><span role="status">{outcome}</span><code>{broker.name}</code></div>
      {action && <Confirm action={action} onOutcome={setOutcome} onClose={() => confirm(undefined)} />}
    </>
  );
}

function tabCount(view: Place["view"], { stats, queues }: Snapshot) {
  const pill = (count: number, tone: string, unit = "") => count > 0 && <> <span class={`count ${tone}`}>{number(count)}{unit}</span></>;
  switch (view) {
    case "Sagas": return pill(sum(queues.map((queue) => (queue.isSaga ? queue.onHold : 0))), "bad", " stuck");
    case "Queues": return pill(queues.filter((queue) => !queue.isReceiveEnabled).length, "bad", " off");
    case "Pending": {
      // `ready` includes the retrying messages, those on hold and those in the error queue.
      const pending = sum(queues.map((queue) => queue.ready)) + stats.delayed;
      return <>{pill(pending, "quiet")}{pill(sum(queues.map((queue) => queue.onHold)), "bad", " on hold")}</>;
    }
    case "Conversations": return pill(stats.openConversations.ER, "bad", " in error");
    case "Delayed": return pill(stats.delayed, "quiet");
    case "Transmission": return pill(stats.transmissionQueued, "quiet");
    case "Errors": return pill(stats.failed, "bad");
    default: return null;
  }
}
