// Warnings for mistakes in the query of a `watch`.
import { safely } from "../../shared/errors.js";

/** How many warnings a window or worker gets in all. */
const IN_ALL = 20;

const warned = new Set<string>();

function warnOnce(mistake: string): void {
  if (warned.size >= IN_ALL || warned.has(mistake)) return;
  warned.add(mistake);
  // A console that throws must not fail the read.
  safely(() => console.warn(`pocket-broker: The query of a watch or useWatch ${mistake}`));
}

/**
 * Each call is text such as `pending("changes")`. The value stays as the query made it: an application may read the rows later, page by page,
 * and reading them here would load a whole queue after each commit.
 */
export function warnOfUnread(calls: Iterable<string>): void {
  for (const call of calls)
    warnOnce(`did not read the rows of views.${call}, which is not an array. Return or await views.${call}.toArray().`);
}
