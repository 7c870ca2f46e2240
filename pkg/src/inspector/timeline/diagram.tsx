// One row of the sequence diagram. Lines are SVG. Labels are HTML, which can shorten a long name.
import type { VNode } from "preact";
import { Countdown } from "../cells.js";
import { clipped, localTime } from "../format.js";
import type { Column } from "../grid.js";
import type { Step } from "./steps.js";

export const STEP_HEIGHT = 48;
/** The least width of a service's column, in pixels. With many services, the diagram scrolls sideways. */
export const COLUMN_WIDTH = 88;
const MIDDLE = STEP_HEIGHT / 2;
const LABEL_LENGTH = 100;

/** Each ends at the origin and points to the right. */
const HEADS = {
  filled: "M0 0 -9 -4.5 -9 4.5Z",
  open: "M-8 -5 0 0 -8 5",
  cross: "M-14 -5 -4 5M-14 5 -4 -5",
  bars: "M-10 -6V6M-5 -6V6",
  ring: "M-2 0a4 4 0 1 0 -8 0a4 4 0 1 0 8 0",
};

/** The line and the head tell the statuses apart without colour, and so does the word below the arrow. */
const LOOKS: Record<Step["status"], [line: string, head: keyof typeof HEADS]> = {
  Failed: ["bad thick", "cross"],
  "On hold": ["bad thick", "bars"],
  Retrying: ["warn thick", "bars"],
  Ready: ["accent thick", "open"],
  Early: ["warn dashed", "open"],
  "In transmission": ["warn dashed", "ring"],
  Dropped: ["warn", "cross"],
  "Never read": ["quiet", "cross"],
  Received: ["", "filled"],
  Sent: ["", "filled"],
  Delayed: ["quiet dotted", "open"],
  Timer: ["quiet dotted", "open"],
  Lifetime: ["quiet dotted", "open"],
  Ended: ["", "cross"],
};

const percent = (fraction: number): string => `${(100 * fraction).toFixed(3)}%`;

function statusText({ status, storedAs, from, to }: Step): string {
  if (status === "Ended") return `with ${to}`;
  if (status === "Lifetime") return `of ${from} and ${to}`;
  if (status === "Timer") return "Timer running";
  return storedAs === undefined ? status : `${status}, ${storedAs}`;
}

function time({ time }: Pick<Step, "time">): VNode {
  if (time === null) return <span class="quiet">–</span>;
  const [day] = localTime(time).split(" ");
  const isToday = day === localTime(new Date()).split(" ")[0];
  const exact = isToday ? `.${String(time.getMilliseconds()).padStart(3, "0")}` : day;
  return (
    <time dateTime={time.toJSON()}>
      {localTime(time).split(" ")[1]}
      <small>{Number(time) > Date.now() ? <Countdown until={time} /> : exact}</small>
    </time>
  );
}

export const TIME: Column<Pick<Step, "time">> = { title: "Time", width: 76, kind: "time", cell: time };

export function Services({ services }: { services: string[] }): VNode {
  return (
    <div class="services">
      {services.map((service) => (
        <span key={service} title={service}>
          <b>{clipped(service, LABEL_LENGTH)}</b>
        </span>
      ))}
    </div>
  );
}

export function arrow(step: Step, services: string[]): VNode {
  // When a conversation is deleted, its services go a moment before its rows.
  const width = 1 / Math.max(1, services.length);
  const at = (service: string): number => (Math.max(0, services.indexOf(service)) + 0.5) * width;
  const [line, head] = LOOKS[step.status];
  const isEnd = step.status === "Ended";
  const from = at(step.from);
  const to = isEnd ? from : at(step.to);
  // A label stands beside its sender, clear of the other lifelines. What stays in one column takes the side with more room.
  const side = Math.sign(to - from) || (from > 0.5 ? -1 : 1);
  const far = from + side * Math.min(width, 0.5);
  const box = { left: percent(Math.min(from, far)), width: percent(Math.abs(far - from)) };
  const place = from !== to ? "between" : side > 0 ? "right" : "left";
  return (
    <div class={`step ${line} ${step.type === "Error" ? "bad" : ""}`}>
      <svg aria-hidden="true" width="100%" height={STEP_HEIGHT}>
        {services.map((service) => (
          <line key={service} class="lifeline" x1={percent(at(service))} x2={percent(at(service))} y2="100%" />
        ))}
        {from !== to && <line class="shaft" x1={percent(from)} x2={percent(to)} y1={MIDDLE} y2={MIDDLE} />}
        <svg aria-hidden="true" x={percent(to)} y={MIDDLE}>
          {isEnd && <path class="end" d="M-7 -7 7 7M-7 7 7 -7" />}
          {!isEnd && from === to && (
            <g transform={`scale(${side} 1)`}>
              <path class="shaft" d="M0 -8H18V8H0" />
              <path class={head} d={HEADS[head]} transform="translate(0 8) scale(-1 1)" />
            </g>
          )}
          {from !== to && step.status !== "Lifetime" && (
            <path class={head} d={HEADS[head]} transform={`scale(${side} 1)`} />
          )}
        </svg>
      </svg>
      <div class={`label ${place}`} style={box}>
        <b>{clipped(step.type, LABEL_LENGTH)}</b>
        <span class="unseen">{` ${step.from}${isEnd ? "" : ` → ${step.to}`}: `}</span>
        <span>{clipped(statusText(step), LABEL_LENGTH)}</span>
      </div>
    </div>
  );
}
