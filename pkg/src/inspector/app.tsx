// The frame around the views: tabs, status bar and the confirmation dialog.
import type { ComponentChildren, FunctionComponent } from "preact";
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import type { Broker } from "../broker/index.js";
import { Confirm, type Action } from "./confirm.js";
import { InspectionContext, useRedraw, VIEW_NAMES, type Place } from "./context.js";
import { number } from "./format.js";
import { Monitor, type Snapshot } from "./monitor.js";
import { Navigation } from "./navigation.js";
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
const CLOSED = {
  "closed": "The broker was closed.",
  "deleted": "The database was deleted.",
  "upgraded-elsewhere": "A newer version of pocket-broker has upgraded the database. Reload the page.",
  "storage-lost": "The browser has discarded the database.",
};

/** From the element's attributes. */
export interface Settings {
  isReadOnly: boolean;
  hasHistory: boolean;
  conversation: string | null;
}

const startOf = (conversation: string | null): Place => (conversation ? { view: "Conversations", timeline: { conversation } } : { view: "Overview" });

/** `reopen` is offered once the broker has closed. */
export function App({ broker, settings: { isReadOnly, hasHistory, conversation }, reopen }: { broker: Broker; settings: Settings; reopen?: ComponentChildren }) {
  const redraw = useRedraw();
  const monitor = useMemo(() => new Monitor(broker, redraw), [broker]);
  useLayoutEffect(() => () => monitor.stop(), [monitor]);
  const navigation = useMemo(() => new Navigation(startOf(conversation), hasHistory, redraw), [hasHistory]);
  useLayoutEffect(() => () => navigation.stop(), [navigation]);
  const { place, previous, visit } = navigation;
  const [action, confirm] = useState<Action>();
  const [outcome, setOutcome] = useState("");
  const tabs = useRef<HTMLDivElement>(null);
  const hasSagas = place.view === "Sagas" || monitor.snapshot?.queues.some(({ isSaga }) => isSaga);
  const names = VIEW_NAMES.filter((view) => view !== "Sagas" || hasSagas);

  // The first value is the start, which the page's address may have overruled.
  const named = useRef(conversation);
  useLayoutEffect(() => {
    if (conversation && conversation !== named.current) navigation.follow(startOf(conversation));
    named.current = conversation;
  }, [conversation]);

  useLayoutEffect(() => confirm(undefined), [isReadOnly, visit]);
  useLayoutEffect(() => setOutcome(""), [visit]);

  const focusTab = () => tabs.current?.querySelector<HTMLElement>(`#tab-${navigation.place.view}`)?.focus();
  function open(view: Place["view"]) {
    navigation.open(view);
    focusTab();
  }
  function go(link: Place) {
    navigation.follow(link);
    focusTab();
  }
  function goBack() {
    navigation.back();
    focusTab();
  }

  function onKeyDown(event: KeyboardEvent) {
    const index = names.indexOf(place.view);
    const target = { ArrowLeft: index - 1, ArrowRight: (index + 1) % names.length, Home: 0, End: -1 }[event.key];
    if (target === undefined || event.altKey || event.metaKey) return;
    event.preventDefault();
    open(names.at(target) ?? place.view);
  }

  if (monitor.closed) return <p class="banner" role="alert">{CLOSED[monitor.closed]} {reopen}</p>;
  const { snapshot } = monitor;
  const View = VIEWS[place.view];
  const back = { view: previous.timeline || previous.run ? "Back" : previous.view, go: goBack };
  const choose = navigation.choose.bind(navigation);
  return (
    <>
      <div ref={tabs} role="tablist" aria-label={`Views of the broker ${broker.name}`} onKeyDown={onKeyDown}>
        {names.map((view) => (
          <button id={`tab-${view}`} role="tab" aria-controls="view" aria-selected={view === place.view} tabIndex={view === place.view ? 0 : -1}
            onClick={() => open(view)}>
            {view}{snapshot && tabCount(view, snapshot)}
          </button>
        ))}
      </div>
      {monitor.error && <p class="banner" role="alert">{monitor.error}</p>}
      <div id="view" role="tabpanel" aria-labelledby={`tab-${place.view}`} tabIndex={place.view === "Overview" ? 0 : undefined}>
        {!snapshot && !monitor.error && <p class="empty">Waiting for the database to answer…</p>}
        {snapshot && (
          <InspectionContext.Provider value={{ ...snapshot, broker, monitor, place, go, choose, back, isReadOnly, say: setOutcome, confirm }}>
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
    case "Sagas": return pill(sum(queues.map((queue) => queue.stuck)), "bad", " stuck");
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
