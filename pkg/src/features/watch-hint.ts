// The hint for a query of `watch` that forgets `toArray()`. It is only a warning, and the value stays as the query made it: an application may
// read the rows later, page by page, and reading them here would load a whole queue after each commit.
import { safely } from "../util/errors.js";

/** How many warnings a window or worker gets in all. */
const IN_ALL = 20;

const warned = new Set<string>();

/** Warns once of each call, which is given as text such as `pending("changes")`. */
export function warnOfUnread(calls: Iterable<string>): void {
  for (const call of calls) {
    if (warned.size >= IN_ALL || warned.has(call)) continue;
    warned.add(call);
    // A console that throws must not fail the read.
    safely(() => console.warn(`pocket-broker: The query of a watch or useWatch did not read the rows of views.${call}, which is not an array. `
      + `Return or await views.${call}.toArray().`));
  }
}
