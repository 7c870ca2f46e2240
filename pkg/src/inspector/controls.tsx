// Small parts that several views use.
import type { ComponentChildren, VNode } from "preact";
import { useState } from "preact/hooks";
import type { QueueInfo } from "../index.js";
import type { Action } from "./confirm.js";
import { useInspection, type Place } from "./context.js";
import { localTime } from "./format.js";

export type Tone = "good" | "warn" | "bad" | "quiet";

export function Badge({ tone, children }: { tone: Tone; children: ComponentChildren }) {
  return <span class={`badge ${tone}`}>{children}</span>;
}

/** `aria-disabled` rather than `disabled`, which would drop the focus when a live update sets it. */
export function ActionButton({ isDisabled = false, ...action }: Action & { isDisabled?: boolean }) {
  const { confirm, isReadOnly } = useInspection();
  if (isReadOnly && !action.changesNothing) return null;
  return <button aria-haspopup="dialog" aria-disabled={isDisabled} onClick={() => isDisabled || confirm(action)}>{action.label}</button>;
}

/** One in a grid is left out of the tab order, so the details of its row must have it too. */
export function GoButton({ children, isInGrid, ...place }: Place & { children: string; isInGrid?: boolean }) {
  const { go } = useInspection();
  return <button class="link" tabIndex={isInGrid ? -1 : undefined} onClick={() => go(place)}>{children}</button>;
}

/** Stands in for the actions that a saga's queue refuses. The key of a message there is its run's id. */
export function RunLink({ saga, id }: { saga: string; id: string | null }) {
  return id === null ? null : <GoButton view="Sagas" run={{ saga, id }}>Show run</GoButton>;
}

interface SelectProps {
  label: string;
  value: string;
  options: (readonly [value: string, text: string])[];
  onChange(value: string): void;
}

export function Select({ label, value, options, onChange }: SelectProps) {
  return (
    <select aria-label={label} value={value} onChange={(event) => onChange(event.currentTarget.value)}>
      {options.map(([option, text]) => <option key={option} value={option}>{text}</option>)}
    </select>
  );
}

export function KeyField({ label = "Exact key", value, onChange }: Pick<SelectProps, "value" | "onChange"> & { label?: string }): VNode {
  return <input type="search" aria-label={label} placeholder={label} value={value} onInput={(event) => onChange(event.currentTarget.value)} />;
}

/** The queue that a view shows, at first the fullest by `size`, and the control that chooses it. */
export function useQueueChoice(size: (queue: QueueInfo) => number): [queue: string, select: VNode] {
  const { queues, place } = useInspection();
  const [chosen, setQueue] = useState(() => {
    const fullestFirst = queues.filter(({ name }) => name !== "error").sort((one, other) => size(other) - size(one));
    return place.queue ?? fullestFirst[0]?.name;
  });
  // "error" is the one queue that can't be dropped.
  const queue = queues.find(({ name }) => name === chosen)?.name ?? "error";
  return [queue, <Select key="queue" label="Queue" value={queue} options={queues.map(({ name }) => [name, name])} onChange={setQueue} />];
}

export function OrderSelect({ isReversed, onChange }: { isReversed: boolean; onChange(isReversed: boolean): void }) {
  const options: SelectProps["options"] = [["oldest", "Oldest first"], ["newest", "Newest first"]];
  return <Select label="Order" value={isReversed ? "newest" : "oldest"} options={options} onChange={(order) => onChange(order === "newest")} />;
}

/** A field of a confirmation dialog. Read it with {@link timeOf}. */
export function TimeField({ label, initial }: { label: string; initial: Date }) {
  return <label>{label} <input name="time" type="datetime-local" step="1" required defaultValue={localTime(initial)} /></label>;
}

export const timeOf = (form: FormData): Date => new Date(String(form.get("time")));
