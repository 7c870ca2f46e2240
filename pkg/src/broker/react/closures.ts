// An inline function is a new one at each render, whether or not its props have changed. These tell whether it still asks for the same.
import type { Broker, OpenOptions, Views } from "../types/broker.js";
import { safely } from "../../shared/errors.js";
import { tagOf } from "../../shared/tag.js";
import { HOOKS } from "../../shared/symbols.js";
import { type Hooks, withHooks } from "../hooks/hooks.js";

export type Open = () => Promise<Broker>;
export type Read<T> = (views: Views) => Promise<T>;

/** Only the handle of a Conversation or a message counts: a body need not be JSON. */
export const keyOf = (value: unknown): string | undefined =>
  JSON.stringify(value, (_, part) =>
    typeof part === "bigint" ? `${part}n` : (part?.handle ?? part?.conversationHandle ?? part),
  );

/** Of the definitions only the names count, because a validator can't be compared. */
function targetOf(name: string, options: OpenOptions | undefined): string {
  const defined = Object.values(options?.definitions ?? {}).map((kind) => Object.keys(kind ?? {}));
  return JSON.stringify([name, options?.storage, options?.codec?.id, defined]);
}

/** Calls `open`, and tells `note` which broker it asks for before it first waits. With `isDry`, that one is not opened. */
export function callOpen(open: Open, note: (target: string) => void, isDry = false): Promise<Broker> {
  return spying((name, options): boolean => {
    safely(() => note(targetOf(name, options)));
    return isDry;
  }, open);
}

function dryTarget(open: Open): string | undefined {
  let target: string | undefined;
  const note = (asked: string): void => {
    target ??= asked;
  };
  // It may take another way this time, and open a broker later.
  safely(() => callOpen(open, note, true).then((broker) => broker.close()))?.catch(() => {});
  return target;
}

/** A function that makes up a name at each call never asks for the same, and keeps its first broker. */
export function asksForOther(open: Open, target: string): boolean {
  const asked = dryTarget(open);
  return asked !== target && asked === dryTarget(open);
}

/** The same for a function that waits before it calls `openBroker`, and so has to be run in full. */
export async function opensOther(open: Open, name: string): Promise<boolean> {
  const nameOf = async (): Promise<string> => {
    const broker = await open();
    await broker.close();
    return broker.name;
  };
  const opened = await nameOf();
  return opened !== name && opened === (await nameOf());
}

/** The calls that `read` makes on its views before it first waits. They read nothing, and never resolve. */
function queryOf(read: Read<unknown>): string | undefined {
  const calls: unknown[] = [];
  const recorder: Views = new Proxy(() => {}, {
    get(_, name): unknown {
      calls.push(String(name));
      return recorder;
    },
    apply(_, __, given): unknown {
      calls.push(given);
      return recorder;
    },
  }) as unknown as Views;
  const result = safely(() => read(recorder));
  if (result instanceof Promise) result.catch(() => {});
  return safely(() => keyOf(calls));
}

/** A query that differs from its own repeat, as one with `Date.now()` may, does not count. */
export function queriesOther(before: Read<unknown>, read: Read<unknown>): boolean {
  const query = queryOf(before);
  return query !== queryOf(read) && query === queryOf(before);
}

/** Whether two results of a query are equal by value. `seen` has the pairs that are being compared, because a body may be cyclic. */
export function isSame(one: unknown, other: unknown, seen: Map<unknown, unknown> = new Map()): boolean {
  if (Object.is(one, other)) return true;
  const tag = tagOf(one);
  if (typeof one !== "object" || one === null || tag !== tagOf(other)) return false;
  if (seen.get(one) === other) return true;
  seen.set(one, other);
  const [parts, others] = [partsOf(one, tag), partsOf(other as object, tag)];
  if (parts.length !== others.length) return false;
  for (let index = 0; index < parts.length; index += 1) if (!isSame(parts[index], others[index], seen)) return false;
  return true;
}

function partsOf(value: object, tag: string): ArrayLike<unknown> {
  if (tag === "ArrayBuffer") return new Uint8Array(value as ArrayBuffer);
  if (ArrayBuffer.isView(value)) return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
  if (tag === "Blob" || tag === "File") {
    const { size, type, name, lastModified } = value as File;
    return [size, type, name, lastModified];
  }
  if (tag === "Array" || tag === "Map" || tag === "Set") return [...(value as Iterable<unknown>)];
  if (tag === "Date") return [Number(value)];
  return tag === "Object" ? Object.entries(value) : [String(value)];
}

/** Calls `work`, and tells the spy of each `openBroker` that comes before it returns. */
function spying<T>(spy: NonNullable<Hooks["spy"]>, work: () => T): T {
  withHooks(globalThis, { spy });
  try {
    return work();
  } finally {
    Reflect.deleteProperty(globalThis, HOOKS);
  }
}
