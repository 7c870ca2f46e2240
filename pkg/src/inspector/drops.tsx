// The messages that the broker has dropped, as far as the open tabs and workers remember them.
import type { VNode } from "preact";
import type { Drop } from "../broker/add-on.js";
import { useInspection } from "./context.js";
import { GoButton } from "./controls.js";
import { clockTime, quoted, sentence } from "./format.js";

export function Drops(): VNode | null {
  const drops = useInspection().monitor.peers.drops();
  const latest = new Map<string, Drop>();
  for (const drop of drops.sort((one, other) => other.at - one.at)) {
    const { reason, serviceName, serviceContractName } = drop;
    const target = serviceName === undefined ? "" : ` for ${quoted(serviceName)}`;
    const contract = serviceContractName === undefined ? "" : ` with the contract ${quoted(serviceContractName)}`;
    const text = `A message${target}${contract} was dropped: ${sentence(reason)}`;
    if (!latest.has(text)) latest.set(text, drop);
  }
  if (latest.size === 0) return null;
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: it scrolls, so the keyboard must reach it.
    <section class="drops" aria-label="Dropped messages" tabIndex={0}>
      {[...latest].map(([text, { at, conversationId: conversation }]) => (
        <p key={text}>
          {`${text} Last at ${clockTime(at)}.`}{" "}
          {conversation && (
            <GoButton view="Conversations" timeline={{ conversation }}>
              Show its timeline
            </GoButton>
          )}
        </p>
      ))}
      <p class="note">These are only the latest drops that open tabs remember. Archive has the messages.</p>
    </section>
  );
}
