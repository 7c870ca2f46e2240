// The messages that the broker has dropped, as far as the open tabs and workers remember them.
import type { VNode } from "preact";
import { useInspection } from "./context.js";
import { clockTime, quoted, sentence } from "./format.js";

export function Drops(): VNode | null {
  const drops = useInspection().monitor.peers.drops();
  const lastTimes = new Map<string, number>();
  for (const { reason, at, serviceName, serviceContractName } of drops.sort((one, other) => other.at - one.at)) {
    const target = serviceName === undefined ? "" : ` for ${quoted(serviceName)}`;
    const contract = serviceContractName === undefined ? "" : ` with the contract ${quoted(serviceContractName)}`;
    const text = `A message${target}${contract} was dropped: ${sentence(reason)}`;
    if (!lastTimes.has(text)) lastTimes.set(text, at);
  }
  if (lastTimes.size === 0) return null;
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: it scrolls, so the keyboard must reach it.
    <section class="drops" aria-label="Dropped messages" tabIndex={0}>
      {[...lastTimes].map(([text, at]) => (
        <p key={text}>{`${text} Last at ${clockTime(at)}.`}</p>
      ))}
    </section>
  );
}
