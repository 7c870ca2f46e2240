// The headers in which the engine keeps a series (src/model/series.rs). An application sees them as fields.
import type { Repeat } from "../types/verbs.js";
import { SCHEDULED_FOR_HEADER, SERIES_HEADER } from "../wasm/generated.js";

type Headers = Record<string, string>;

const WEEKDAYS = [1, 2, 3, 4, 5, 6, 7];

/** Takes them out of a message's own copy of its headers. Returns when it was due, if it is an occurrence. */
export function takeSeries(headers: Headers): Date | null {
  if (headers[SERIES_HEADER] === undefined) return null;
  const due = headers[SCHEDULED_FOR_HEADER];
  delete headers[SERIES_HEADER];
  delete headers[SCHEDULED_FOR_HEADER];
  return due === undefined ? null : new Date(Number(due));
}

/** The rule of the series to which a message belongs. */
export function repeatOf(headers: Headers): Repeat | null {
  const series = headers[SERIES_HEADER];
  if (series === undefined) return null;
  const [every = 0, second = 0, bits = 0] = series.split(" ").map(Number);
  if (every > 0) return { every };
  const at = new Date((second % 86_400) * 1_000).toISOString().slice(11, second % 60 === 0 ? 16 : 19);
  const weekdays = WEEKDAYS.filter((day) => bits & (1 << (day - 1)));
  return weekdays.length < WEEKDAYS.length ? { at, weekdays } : { at };
}
