// Small parts that several views use.
import type { ComponentChildren, VNode } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import type { QueueInfo } from "../broker/index.js";
import type { Action } from "./confirm.js";
import { useInspection, type Choice, type Place } from "./context.js";
import { localTime } from "./format.js";

export type Tone = "good" | "warn" | "bad" | "quiet";

export function Badge({ tone, children }: { tone: Tone; children: ComponentChildren }) {
  return <span class={`badge ${tone}`}>{children}</span>;
}

/**
 * An action that does not apply now keeps its place, because its neighbour would otherwise move under the pointer. `whyNot` then says why.
 * `aria-disabled` rather than `disabled`, which would drop the focus when a live update sets it.
 * A button whose label changes keeps the room for `widestLabel`.
 */
export function ActionButton({ whyNot, widestLabel, ...action }: Action & { whyNot?: string | false | undefined; widestLabel?: string | undefined }) {
  const { confirm, say, isReadOnly } = useInspection();
  const [isRunning, onRunning] = useState(false);
  if (isReadOnly && !action.changesNothing) return null;
  const obstacle = isRunning ? `${action.label}: no answer yet. It is offered again once that has come.` : whyNot || undefined;
  const onClick = () => (obstacle === undefined ? confirm({ ...action, onRunning }) : say(obstacle));
  return <button aria-haspopup="dialog" aria-disabled={obstacle !== undefined} title={obstacle} data-widest={widestLabel} onClick={onClick}>{action.label}</button>;
}

/** Its id lets a quick second click lead further back. */
export function BackButton() {
  const { back } = useInspection();
  return <button id="back" class="link" onClick={back.go}>← {back.view}</button>;
}

/** One in a grid is left out of the tab order, so the details of its row must have it too. */
export function GoButton({ children, isInGrid, ...place }: Place & { children: ComponentChildren; isInGrid?: boolean }) {
  const { go } = useInspection();
  return <button class="link" tabIndex={isInGrid ? -1 : undefined} onClick={() => go(place)}>{children}</button>;
}

/** Stands in for the actions that a saga's queue refuses. The key of a message there is its run's id. */
export function RunLink({ saga, id }: { saga: string; id: string | null }) {
  return id === null ? null : <GoButton view="Sagas" run={{ saga, id }}>Show run</GoButton>;
}

type Option<V> = readonly [value: V, text: string];

/** A choice of the current place, and the control for it. A value that is no option, as an edited address may have, counts as `fallback`. */
export function useSelect<V extends string>(name: Choice, label: string, options: readonly Option<V>[], fallback = options[0]?.[0] as V): [value: V, select: VNode] {
  const { place, choose } = useInspection();
  const value = options.find(([option]) => option === place[name])?.[0] ?? fallback;
  return [value, (
    <select key={name} aria-label={label} value={value} onChange={(event) => choose(name, event.currentTarget.value)}>
      {options.map(([option, text]) => <option key={option} value={option}>{text}</option>)}
    </select>
  )];
}

/** As `useSelect`, for a text. */
export function useField(name: Choice, label: string, placeholder = label): [value: string, field: VNode] {
  const { place, choose } = useInspection();
  const value = place[name] ?? "";
  return [value, <input key={name} type="search" aria-label={label} placeholder={placeholder} value={value} onInput={(event) => choose(name, event.currentTarget.value)} />];
}

/** A choice among `queues`. One that is dropped stays chosen, because the view's actions would otherwise turn to other messages. */
export function useQueueSelect(label: string, queues: QueueInfo[], { all, fallback }: { all?: string; fallback?: string }): [queue: string, select: VNode] {
  const chosen = useInspection().place.queue;
  const options: Option<string>[] = queues.map(({ name }) => [name, name]);
  if (chosen && !queues.some(({ name }) => name === chosen)) options.push([chosen, `${chosen} (not found)`]);
  return useSelect("queue", label, all === undefined ? options : [["", all], ...options], fallback);
}

/** The queue that a view shows, at first the fullest by `size`. */
export function useQueueChoice(size: (queue: QueueInfo) => number): [queue: string, select: VNode] {
  const { queues, place, choose } = useInspection();
  const [fullest] = useState(() => queues.filter(({ name }) => name !== "error").sort((one, other) => size(other) - size(one))[0]?.name);
  // Another queue may be the fullest when the user comes back.
  useLayoutEffect(() => {
    if (!place.queue && fullest !== undefined) choose("queue", fullest);
  }, []);
  // "error" is the one queue that can't be dropped.
  return useQueueSelect("Queue", queues, { fallback: fullest ?? "error" });
}

export function useOrder(initial: "oldest" | "newest" = "oldest"): [isReversed: boolean, select: VNode] {
  const [order, select] = useSelect("order", "Order", [["oldest", "Oldest first"], ["newest", "Newest first"]], initial);
  return [order === "newest", select];
}

/** A field of a confirmation dialog. Read it with {@link timeOf}. */
export function TimeField({ label, initial }: { label: string; initial: Date }) {
  return <label>{label} <input name="time" type="datetime-local" step="1" required defaultValue={localTime(initial)} /></label>;
}

export const timeOf = (form: FormData): Date => new Date(String(form.get("time")));
