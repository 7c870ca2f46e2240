import { bindMembers } from "../util/bind.js";
import type { Page, Token } from "../wasm/raw.js";
import type { Rows } from "../types/messages.js";

/** Reads from where `token` says (null: the beginning) a page, or all at once; `one`: no more than the first row is wanted. */
export type ReadPage<R> = (token: Token, all: boolean, one: boolean) => Promise<Page<R>>;

/** A view's rows. Every walk begins anew. */
export class RowPages<R> implements Rows<R> {
  readonly #read: ReadPage<R>;

  constructor(read: ReadPage<R>) {
    this.#read = read;
    bindMembers(this);
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<R, void, undefined> {
    let token: Token = null;
    do {
      const page: Page<R> = await this.#read(token, false, false);
      yield* page.rows;
      token = page.next ?? null;
    } while (token !== null);
  }

  async toArray(): Promise<R[]> {
    return (await this.#read(null, true, false)).rows;
  }

  async first(): Promise<R | undefined> {
    let token: Token = null;
    do {
      const page: Page<R> = await this.#read(token, false, true);
      if (page.rows.length > 0) return page.rows[0];
      // A filter has let nothing through yet.
      token = page.next ?? null;
    } while (token !== null);
    return undefined;
  }
}

/** Keeps the rows of a view up to date, by reading only what has changed. A list never changes. */
export interface ListReader<L = unknown, R = unknown> {
  /** The current list. Without `earlier`, it reads everything. */
  read(earlier: L | undefined): Promise<L>;
  /** New objects for the application. */
  rows(list: L): Promise<R[]>;
}

/** By the result of `pending` or `outcomes`. */
export const listReaders: WeakMap<object, ListReader> = /* @__PURE__ */ new WeakMap();
