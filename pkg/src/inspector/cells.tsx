// What the cells of several tables show.
import type { VNode } from "preact";
import { age, countdown, ID_END } from "./format.js";

/** An id or a key: whole if it fits, and else its end. The style sheet decides, by the width of the text. */
export function Id({ children: id }: { children: string }): VNode {
  const characters = [...id];
  // An ellipsis would save no room.
  if (characters.length <= ID_END + 1) return <span class="id">{id}</span>;
  return (
    <span class="id long" title={id} style={{ "--whole": `${characters.length}ch` }}>
      <span>{characters.slice(0, -ID_END).join("")}</span>
      <span>{characters.slice(-ID_END).join("")}</span>
    </span>
  );
}

// These two get no children, so a search leaves them out. Otherwise its matches would change from second to second.
export const Age = ({ since }: { since: Date | null }): VNode => <>{age(since)}</>;
export const Countdown = ({ until }: { until: Date | null }): VNode => <>{countdown(until)}</>;
