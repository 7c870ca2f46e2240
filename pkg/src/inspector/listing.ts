// The rows behind a table. A broker's views can only be walked from the start, so a listing reads as far as the user has scrolled,
// and walks that stretch again after a change.
import { Surveyor } from "../shared/body/survey.js";
import { errorText } from "./format.js";
import { Pacer } from "./pacer.js";
import { print } from "./print.js";
import { requestLine, type RequestLine } from "./request-line.js";

/** Rows that are read beyond the last one in sight. */
const READ_AHEAD = 200;
/** Browsers cap an element's height, Firefox at about 17 million pixels. */
export const MAX_ROWS = 500_000;
const PREVIEW_LENGTH = 200;
/** How much of a body the details show, and a search covers. */
export const BODY_LENGTH = 20_000;
/** A larger body is dropped once its preview is made, and read again when its row is opened. */
const KEPT_BYTES = 1024;
/** Milliseconds of reading before the page gets a turn. Memory storage never yields on its own. */
const SLICE = 25;

export interface Source<R> {
  rows(): AsyncIterable<R> | Iterable<R>;
  key(row: R): string;
  /** The number of rows, where the broker keeps count. */
  count?(): Promise<number>;
  /** A shorter walk than `rows` that includes this row if it still exists. */
  near?(row: R): AsyncIterable<R>;
  /** Sorts the rows, which means reading all of them. */
  compare?(one: R, other: R): number;
}

export interface Entry<R> {
  key: string;
  row: R;
  /** The start of the body, on one line. */
  preview: string;
  request: RequestLine | undefined;
  isBodyDropped: boolean;
}

/** A result, and a run's input, are treated like a message's body. */
export const bodyField = (row: object): "body" | "result" | "input" => ("result" in row ? "result" : "input" in row ? "input" : "body");
export const bodyOf = (row: object): unknown => Reflect.get(row, bodyField(row));
export const previewOf = (row: object): string => (bodyOf(row) === undefined ? "" : print(bodyOf(row), PREVIEW_LENGTH));

export type Matcher<R> = (row: R) => boolean;

interface Walk<R> {
  rows: AsyncIterator<R> | Iterator<R>;
  entries: Entry<R>[];
  positions: Map<string, number>;
  count: number | undefined;
  isComplete: boolean;
  hasKeys: boolean;
  hasRequests: boolean;
}

export class Listing<R extends object> {
  error: string | undefined;

  readonly #source: Source<R>;
  readonly #matches: Matcher<R> | undefined;
  readonly #notify: () => void;
  readonly #stop = new AbortController();
  readonly #pacer = new Pacer(() => this.#enqueue(() => this.#restart()), this.#stop.signal);
  #walk: Walk<R> | undefined;
  #lastNeeded = 0;
  #work = Promise.resolve();

  /** Without `matches`, it has all rows. */
  constructor(source: Source<R>, matches: Matcher<R> | undefined, notify: () => void) {
    this.#source = source;
    this.#matches = matches;
    this.#notify = notify;
  }

  /** The rows read so far. */
  get entries(): readonly Entry<R>[] {
    return this.#walk?.entries ?? [];
  }

  /** The number of rows, read or not; undefined while it is unknown. */
  get total(): number | undefined {
    if (this.#walk?.isComplete) return this.entries.length;
    return this.#walk?.count === undefined ? undefined : Math.max(this.#walk.count, this.entries.length);
  }

  /** Whether a message that has been read was enqueued with a key. */
  get hasKeys(): boolean {
    return this.#walk?.hasKeys ?? false;
  }

  /** Whether a message that has been read is a stored request. */
  get hasRequests(): boolean {
    return this.#walk?.hasRequests ?? false;
  }

  indexOf(key: string | undefined): number | undefined {
    return key === undefined ? undefined : this.#walk?.positions.get(key);
  }

  entryOf(key: string | undefined): Entry<R> | undefined {
    return this.entries[this.indexOf(key) ?? -1];
  }

  refresh(): void {
    this.#pacer.request();
  }

  /** Makes sure that the rows up to `index` are read, and kept up to date. */
  need(index: number): void {
    this.#lastNeeded = index;
    void this.#enqueue(async () => this.#walk && this.#advance(this.#walk, 0));
  }

  /** Reads a row again, with its body. Undefined if it is gone. */
  async reread({ key, row }: Entry<R>, signal: AbortSignal): Promise<R | undefined> {
    for await (const found of this.#source.near?.(row) ?? this.#source.rows()) {
      if (signal.aborted) break;
      if (this.#source.key(found) === key) return found;
    }
    return undefined;
  }

  /** Reads all rows of the list afresh, with their bodies, and without the limit of `MAX_ROWS`. */
  async *all(): AsyncGenerator<R> {
    const seen = new Set<string>();
    let sliceStart = performance.now();
    for await (const row of this.#source.rows()) {
      const key = this.#source.key(row);
      if (!seen.has(key) && this.#matches?.(row) !== false) yield row;
      seen.add(key);
      if (performance.now() - sliceStart > SLICE) sliceStart = await rested();
    }
  }

  stop(): void {
    this.#stop.abort();
  }

  #enqueue(job: () => Promise<void>): Promise<void> {
    return this.#work = this.#work.then(job).catch((error) => { this.error = errorText(error); }).then(this.#notify);
  }

  async #restart(): Promise<void> {
    const { compare } = this.#source;
    const count = this.#matches ? undefined : await this.#source.count?.();
    const source = this.#source.rows();
    const rows = Symbol.asyncIterator in source ? source[Symbol.asyncIterator]() : source[Symbol.iterator]();
    const walk: Walk<R> = { rows, entries: [], positions: new Map(), count, isComplete: false, hasKeys: false, hasRequests: false };
    // New rows may have pushed those in sight further down.
    const growth = (count ?? 0) - (this.#walk?.count ?? count ?? 0);
    // The first walk shows as it grows. Later ones replace it when they are done, so that nothing flickers.
    if (compare === undefined) this.#walk ??= walk;
    await this.#advance(walk, compare ? Infinity : Math.max(0, growth));
    if (compare) walk.entries.sort((one, other) => compare(one.row, other.row)).forEach(({ key }, index) => walk.positions.set(key, index));
    this.#walk = walk;
    this.error = undefined;
  }

  async #advance(walk: Walk<R>, extra: number): Promise<void> {
    let sliceStart = performance.now();
    while (!walk.isComplete && !this.#stop.signal.aborted && walk.entries.length < Math.min(MAX_ROWS, this.#lastNeeded + READ_AHEAD + extra)) {
      const next = await walk.rows.next();
      if (next.done) walk.isComplete = true;
      else this.#add(walk, next.value);
      if (performance.now() - sliceStart > SLICE) sliceStart = await rested();
    }
  }

  #add(walk: Walk<R>, row: R): void {
    const key = this.#source.key(row);
    // A message that is rescheduled during a walk can turn up twice.
    if (walk.positions.has(key) || this.#matches?.(row) === false) return;
    const preview = previewOf(row);
    const request = requestLine(row);
    walk.hasKeys ||= "key" in row && row.key !== null;
    walk.hasRequests ||= request !== undefined;
    const isBodyDropped = preview.length > PREVIEW_LENGTH || new Surveyor().look(bodyOf(row)).size > KEPT_BYTES;
    walk.positions.set(key, walk.entries.length);
    walk.entries.push({ key, row: isBodyDropped ? { ...row, [bodyField(row)]: undefined } : row, preview, request, isBodyDropped });
  }
}

/** Gives the page a turn, and resolves with the start of the next slice. */
async function rested(): Promise<number> {
  await new Promise((resume) => setTimeout(resume));
  return performance.now();
}
