// The spellings of an instant. The entry `pocket-broker/outbox` has this file too, so it is kept small.
import { tagOf } from "./tag.js";

/** What an error says that an instant must be. */
export const INSTANT = "a Date, epoch milliseconds or an ISO string with an offset";

/** Also takes the space that SQL puts in place of T, and the time zone that Temporal appends. */
const ISO = /^([+\d-]+-\d\d-(\d\d))[T ](\d\d:[\d:.]+)(?:Z|([+-]\d\d):?(\d\d)?)(\[.+\])?$/i;

const YEAR = 31_536e6;

/** Whether a duration is so close to the present that it must be an instant, as in `src/model/time_units.rs`. A clock before 2001 is a test's. */
export const isNearNow = (ms: number, now: number = Date.now()): boolean =>
  now >= 1e12 && ms >= now - YEAR && ms < now + 5 * YEAR;

/** Epoch milliseconds; NaN if the value is no instant. Text without an offset is none, because it means another instant in each time zone. */
export function epochOf(value: unknown): number {
  if (typeof value === "string") {
    const [, date = "", day, time, hours = "+00", minutes = "00"] = ISO.exec(value) ?? [];
    // Date.parse turns 30 February into 2 March.
    return new Date(date).getUTCDate() === Number(day) ? Date.parse(`${date}T${time}${hours}:${minutes}`) : NaN;
  }
  const time =
    tagOf(value) === "Date"
      ? Number(value)
      : ((value as { epochMilliseconds?: unknown } | undefined)?.epochMilliseconds ?? value);
  return typeof time === "number" ? time : NaN;
}
