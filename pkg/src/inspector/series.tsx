// A series: its rule in words, and the button that ends it.
import type { VNode } from "preact";
import type { Broker, PendingMessage, Repeat } from "../broker/index.js";
import { useInspection } from "./context.js";
import { ActionButton } from "./controls.js";
import { clockTime, number, quotedId } from "./format.js";

const DAYS = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];
const UNITS = [
  [3_600_000, "h"],
  [60_000, "min"],
  [1_000, "s"],
] as const;

/** "Every 15 min", or "08:00 on Mon–Fri". Nothing is rounded. */
export function ruleText(repeat: Repeat): string {
  if (repeat.every !== undefined) {
    const [size, unit] = UNITS.find(([size]) => repeat.every % size === 0) ?? [1, "ms"];
    return `Every ${number(repeat.every / size)} ${unit}`;
  }
  const { at, weekdays } = repeat;
  if (weekdays === undefined) return `${at} every day`;
  const names = weekdays.map((day) => DAYS[day - 1]);
  const isRange = names.length > 2 && Number(weekdays.at(-1)) - Number(weekdays[0]) === names.length - 1;
  return `${at} on ${isRange ? `${names[0]}–${names.at(-1)}` : names.join(", ")}`;
}

export const seriesText = (repeat: Repeat, next: Date): string => `${ruleText(repeat)}. Next at ${clockTime(next)}.`;

/** The delayed message of a key's series. */
async function nextOccurrence(broker: Broker, queue: string, key: string): Promise<PendingMessage | undefined> {
  for await (const row of broker.pending(queue, { key, state: "delayed" })) if (row.repeat !== null) return row;
  return undefined;
}

export function EndSeriesButton({ queue, seriesKey }: { queue: string; seriesKey: string }): VNode {
  const { broker } = useInspection();
  async function end(): Promise<string> {
    // Each occurrence has its own id, and one may have arrived while the dialog was open.
    const next = await nextOccurrence(broker, queue, seriesKey);
    if (next === undefined) return "Nothing changed: the series had already ended.";
    return (await broker.delayed.cancel(next.messageId))
      ? "Ended the series."
      : "Nothing changed: the series has just moved on. Try again.";
  }
  return (
    <ActionButton
      label="End series"
      question={`End the series ${quotedId(seriesKey)}?`}
      isDestructive
      consequence="Its next occurrence is deleted, and no other follows. One that has arrived stays. The application can start the series again."
      run={end}
    />
  );
}
