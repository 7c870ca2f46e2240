// The state of a running message, with its progress. It listens by itself, so a report reads no storage and redraws only this cell.
import type { ComponentChildren, VNode } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import type { PendingMessage, Progress } from "../broker/index.js";
import { useInspection } from "./context.js";
import { number } from "./format.js";

const COMPACT = new Intl.NumberFormat("en", { notation: "compact" });

function useProgress(row: PendingMessage): Progress | null {
  const { broker } = useInspection();
  const [heard, setHeard] = useState<{ progress: Progress; row: PendingMessage }>();
  useLayoutEffect(() => {
    const stop = new AbortController();
    broker.addEventListener(
      "progress",
      ({ detail }): void => {
        if (detail.messageId === row.messageId) setHeard({ progress: detail, row });
      },
      { signal: stop.signal },
    );
    return (): void => stop.abort();
  }, [broker, row]);
  // A row may be older than the last report. But one that was read since and has no progress is of a new attempt.
  return heard !== undefined && (heard.row === row || row.progress !== null) ? heard.progress : row.progress;
}

interface RunningProps {
  row: PendingMessage;
  /** Tells the bars apart for a screen reader. */
  name: string;
  /** The badge. */
  children: ComponentChildren;
}

/** The amounts have no unit, because a handler may count anything. */
export function Running({ row, name, children }: RunningProps): VNode {
  const progress = useProgress(row);
  if (progress === null) return <>{children}</>;
  const { loaded, total } = progress;
  // As in a ProgressEvent, a total of 0 is unknown.
  const percent = total ? Math.min(100, Math.floor((100 * loaded) / total)) : undefined;
  const amounts = total ? `${number(loaded)} of ${number(total)}` : `${number(loaded)} so far`;
  return (
    <div class="progress" title={amounts}>
      {children} <span class="quiet">{percent === undefined ? COMPACT.format(loaded) : `${percent}%`}</span>
      <progress
        aria-label={`Progress of ${name}`}
        aria-valuetext={percent === undefined ? amounts : `${percent}%, ${amounts}`}
        max={100}
        value={percent}
      />
    </div>
  );
}
