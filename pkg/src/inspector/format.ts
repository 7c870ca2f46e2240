// Numbers, times and errors as the inspector shows them.
import { isBrokerError } from "../broker/index.js";

const NUMBER = new Intl.NumberFormat("en", { maximumFractionDigits: 1 });
const QUOTED_LENGTH = 80;
const SYSTEM_PREFIX = "http://schemas.microsoft.com/SQL/ServiceBroker/";

export const number = (value: number): string => NUMBER.format(value);
export const counted = (count: number, noun: string): string => `${number(count)} ${noun}${count === 1 ? "" : "s"}`;
export const clipped = (text: string, length: number): string => (text.length > length ? `${text.slice(0, length)}…` : text);
export const isUuid = (text: string): boolean => /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/.test(text);
export const isSystemType = (name: string): boolean => name.startsWith(SYSTEM_PREFIX);
export const typeName = (name: string): string => name.replace(SYSTEM_PREFIX, "");
/** How many characters a shortened id keeps. They are its last, because ids may share their beginning. */
export const ID_END = 8;
export const shortId = (id: string): string => (id.length > ID_END + 1 ? `…${id.slice(-ID_END)}` : id);
export const errorText = (error: unknown): string => (isBrokerError(error) ? `${error.code}: ${error.message}` : String(error));
/** A name, as a sentence quotes it. */
export const quoted = (name: string): string => `“${clipped(name, QUOTED_LENGTH)}”`;
/** Likewise for an id or a key. */
export const quotedId = (id: string): string => `“${id.length > QUOTED_LENGTH ? shortId(id) : id}”`;
/** An error's text as the end of a sentence. */
export const sentence = (text: string): string => clipped(text.trim(), 400).replace(/([^.!?…])$/, "$1.");

export function bytes(count: number): string {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  const power = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(1, count)) / 10));
  return `${number(count / 1024 ** power)} ${units[power]}`;
}

/** Milliseconds in their two largest units: "3m 20s". */
export function duration(ms: number): string {
  const seconds = Math.max(0, Math.floor(ms / 1000));
  const minutes = Math.floor(seconds / 60);
  const hours = Math.floor(minutes / 60);
  if (hours >= 24) return `${number(Math.floor(hours / 24))}d ${hours % 24}h`;
  if (hours > 0) return `${hours}h ${minutes % 60}m`;
  return minutes > 0 ? `${minutes}m ${seconds % 60}s` : `${seconds}s`;
}

export const age = (since: Date | null | undefined): string => (since ? duration(Date.now() - Number(since)) : "–");

export function countdown(until: Date | null): string {
  if (until === null) return "–";
  const left = Number(until) - Date.now();
  if (left > 0) return `in ${duration(Math.ceil(left / 1000) * 1000)}`;
  return left > -2000 ? "now" : `${duration(-left)} late`;
}

/** Local time to the second, in a form that `<input type="datetime-local">` also accepts. */
export function localTime(time: Date): string {
  const join = (parts: number[], separator: string) => parts.map((part) => String(part).padStart(2, "0")).join(separator);
  return `${join([time.getFullYear(), time.getMonth() + 1, time.getDate()], "-")} ${join([time.getHours(), time.getMinutes(), time.getSeconds()], ":")}`;
}

/** As `localTime`, but without the date if that is today's. */
export function clockTime(time: Date | number): string {
  const [day = "", clock = ""] = localTime(new Date(time)).split(" ");
  return localTime(new Date()).startsWith(day) ? clock : `${day} ${clock}`;
}
