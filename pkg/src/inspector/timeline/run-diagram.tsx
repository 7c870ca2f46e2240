// One row of a run's diagram. Each step has a line, and the run's path moves right with a step and left with an undo.
import type { VNode } from "preact";
import { clipped } from "../format.js";
import { POSITION, type RunRow, type Status } from "./run-events.js";

export const RUN_ROW_HEIGHT = 40;
const MIDDLE = RUN_ROW_HEIGHT / 2;
/** In pixels. The lines of many steps move closer together. */
const SPACING = 20;
const MAX_SPAN = 120;
const MARGIN = 14;
const LABEL_LENGTH = 128;

/** Each is drawn in a circle around the origin. */
const SIGNS = {
  none: "",
  dot: "M-1 0a1 1 0 1 0 2 0a1 1 0 1 0 -2 0",
  tick: "M-3.5 0 -1 2.5 3.5 -2.5",
  cross: "M-3 -3 3 3M-3 3 3 -3",
  back: "M4 0H-3.5M-0.5 -3 -3.5 0 -0.5 3",
  bars: "M-2 -3V3M2 -3V3",
  dash: "M-3 0H3",
};

const LOOKS: Record<Status, [tone: string, sign: keyof typeof SIGNS]> = {
  Started: ["", "dot"],
  Done: ["accent", "tick"],
  Refused: ["bad", "cross"],
  "No answer": ["warn", "dash"],
  Undone: ["warn", "back"],
  Signalled: ["accent", "dot"],
  "Timed out": ["warn", "dash"],
  Expired: ["bad", "cross"],
  Cancelled: ["bad", "cross"],
  "Deadline passed": ["bad", "cross"],
  Abandoned: ["bad", "dot"],
  "Under way": ["accent", "dot"],
  Retrying: ["warn", "bars"],
  Waiting: ["", "bars"],
  "Awaiting signal": ["accent", "bars"],
  Stuck: ["bad", "bars"],
  "Not reached": ["quiet", "none"],
  "Not done": ["quiet", "none"],
  "Outcome unknown": ["warn", "dash"],
  "No signal": ["quiet", "dash"],
  "No undo": ["quiet", "dash"],
  "Not undone": ["quiet", "none"],
  Ended: ["", "dot"],
};
/** Without a step, these are about the run's end, which includes `onEnd`. */
const IN_HAND: Status[] = ["Under way", "Retrying", "Waiting", "Stuck"];

export function runMark(row: RunRow, steps: string[]): VNode {
  const { isUndo, status } = row;
  const step = row.step ?? (IN_HAND.includes(status) ? "End" : null);
  const { from, to, mark } = row[POSITION];
  const [tone, sign] = LOOKS[status];
  const x = (position: number): number => MARGIN + position * Math.min(SPACING, MAX_SPAN / Math.max(1, steps.length));
  const middle = x(to ?? mark);
  return (
    <div class={`step run ${tone}`}>
      <svg aria-hidden="true" width={x(steps.length) + MARGIN} height={RUN_ROW_HEIGHT}>
        {steps.map((name, index) => (
          <path key={name} class="lifeline" d={`M${x(index + 1)} 0V${RUN_ROW_HEIGHT}`} />
        ))}
        {from !== undefined && <path class="path" d={`M${x(from)} 0L${middle} ${MIDDLE}`} />}
        {to !== undefined && <path class="path" d={`M${middle} ${MIDDLE}V${RUN_ROW_HEIGHT}`} />}
        <g transform={`translate(${x(mark)} ${MIDDLE})`}>
          <circle class="ring" r="8" />
          <path d={SIGNS[sign]} />
        </g>
      </svg>
      <div class="label">
        <b>{step === null ? status : `${isUndo ? "Undo " : ""}${clipped(step, LABEL_LENGTH)}`}</b>
        {step !== null && <span class="unseen">: </span>}
        {step !== null && <span>{status}</span>}
      </div>
    </div>
  );
}
