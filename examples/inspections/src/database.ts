import { Dexie, type Table } from "dexie";

/** An inspection, a finding or a photo. */
export interface Entry {
  /** Chosen on this device, so that a record can be created offline. */
  key: string;
  kind: "inspection" | "finding" | "photo";
  /** Counts the records of this device. */
  position: number;
  /** The key of a finding's inspection, or of a photo's finding. */
  parent?: string;
  /** The key of the record before it in its list. Photos have no order. */
  previous?: string;
  /** The site, the finding's text, or the photo's file name. */
  text: string;
  photo?: Blob;
  /** Set once the server has the record. */
  serverId?: number;
}

export type Draft = Pick<Entry, "kind" | "parent" | "text" | "photo">;

/** Each user has a database of their own. */
export class UserDatabase extends Dexie {
  declare entries: Table<Entry, string>;
  /** Written by `stage` and emptied by the relay. */
  declare outbox: Table<unknown, number>;

  constructor(readonly user: string) {
    super(`inspections of ${user}`, { chromeTransactionDurability: "strict" });
    this.version(1).stores({ entries: "key, position", outbox: "++" });
  }

  all(): Promise<Entry[]> {
    return this.entries.orderBy("position").toArray();
  }

  /** A record for the end of its list, not yet stored. */
  async complete(draft: Draft): Promise<Entry> {
    const entries = await this.all();
    const position = (entries.at(-1)?.position ?? 0) + 1;
    const siblings = draft.kind === "photo" ? [] : entries.filter(({ parent }) => parent === draft.parent);
    return { ...draft, key: crypto.randomUUID(), position, previous: siblings.at(-1)?.key };
  }

  /** The keys of a record and of everything that belongs to it. */
  async family(key: string): Promise<string[]> {
    const keys = [key];
    for (const entry of await this.all()) if (entry.parent && keys.includes(entry.parent)) keys.push(entry.key);
    return keys;
  }
}
