import type { VNode } from "preact";
import { useMemo } from "preact/hooks";
import { useInspection } from "../context.js";
import { GoButton } from "../controls.js";
import { counted, number } from "../format.js";
import { useListing } from "../table.js";
import { archiveSource } from "./archive.js";

/** Counts the dropped messages by cause. The broker keeps no such count, so only the newest rows of the archive are read. */
export function DroppedCard(): VNode | null {
  const { broker } = useInspection();
  const source = useMemo(() => archiveSource(broker, true), [broker]);
  const { entries, total } = useListing(source);
  const counts = new Map<string, number>();
  for (const why of entries.flatMap(({ row }) => row.whyDropped ?? [])) counts.set(why, (counts.get(why) ?? 0) + 1);
  if (counts.size === 0) return null;
  return (
    <div class="card dropped">
      <h2>Dropped messages</h2>
      <p class="note">
        {total === undefined
          ? `Only among the newest ${counted(entries.length, "message")} of the archive. Click a cause to search all of it.`
          : "All that the archive has."}
      </p>
      <table aria-label="Dropped messages by cause">
        <tbody>
          {[...counts].map(([why, count]) => (
            <tr key={why}>
              <th scope="row">
                <GoButton view="Archive" search={why}>
                  {why}
                </GoButton>
              </th>
              <td class="number">{number(count)}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}
