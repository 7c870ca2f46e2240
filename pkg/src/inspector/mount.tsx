// Gets from the element's `broker` or `db` to an open broker, or to the reason why there is none.
import { type ComponentChildren, render } from "preact";
import { useLayoutEffect, useMemo, useState } from "preact/hooks";
import plotStyles from "uplot/dist/uPlot.min.css";
import { safely } from "../shared/errors.js";
import type { Broker } from "../broker/index.js";
import { App, type Settings } from "./app.js";
import { openExisting } from "./databases.js";
import { errorText } from "./format.js";
import { repeatGuard } from "./repeats.js";
import { HOOKS } from "../shared/symbols.js";
import { hooksOf } from "../broker/add-on.js";
import styles from "./styles.css";

export function mount(root: ShadowRoot, broker: Broker | undefined, db: string | null, settings: Settings): void {
  if (root.adoptedStyleSheets.length === 0) {
    // Unlike a <style> element, a constructed sheet needs no 'unsafe-inline'.
    const sheet = new CSSStyleSheet();
    sheet.replaceSync(plotStyles + styles);
    root.adoptedStyleSheets = [sheet];
  }
  render(<Frame><Content broker={broker} db={db} settings={settings} /></Frame>, root);
}

function Frame({ children }: { children: ComponentChildren }) {
  return <div class="frame" lang="en" dir="ltr" {...useMemo(repeatGuard, [])}>{children}</div>;
}

export function unmount(root: ShadowRoot): void {
  render(null, root);
}

function Content({ broker, db, settings }: { broker: Broker | undefined; db: string | null; settings: Settings }) {
  const key = useMemo(() => Symbol(), [broker]);
  if (broker === undefined) {
    return db ? <ByName key={db} name={db} settings={settings} /> : <p class="empty">Set the <code>broker</code> property or the <code>db</code> attribute.</p>;
  }
  if (!isBroker(broker)) {
    return <p class="banner" role="alert">InvalidArgument: The broker property is not a Broker. Set it to the result of await openBroker(…).</p>;
  }
  return <App key={key} broker={broker} settings={settings} />;
}

/** A proxy of a Broker, as reactive frameworks make, has its methods but can't call them: reading `delayed` throws. */
const isBroker = (broker: Broker) => safely(() => HOOKS in broker && hooksOf(broker).broker !== undefined && broker.delayed !== undefined);

function ByName({ name, settings }: { name: string; settings: Settings }) {
  const [{ broker, error }, setOutcome] = useState<{ broker?: Broker; error?: string }>({});
  const [attempt, setAttempt] = useState(0);
  useLayoutEffect(() => {
    const stop = new AbortController();
    const opening = openExisting(name, stop.signal);
    opening.then((opened) => setOutcome({ broker: opened }), (reason) => setOutcome({ error: errorText(reason) }));
    return () => {
      stop.abort();
      // There is nowhere left to show an error.
      opening.then((opened) => opened.close()).catch(() => {});
    };
  }, [attempt]);

  const retry = () => {
    setOutcome({});
    setAttempt(attempt + 1);
  };
  const reopen = <button onClick={retry}>Try again</button>;
  if (broker !== undefined) return <App broker={broker} settings={settings} reopen={reopen} />;
  return error === undefined ? <p class="empty">Opening {name}…</p> : <p class="banner" role="alert">{error} {reopen}</p>;
}
