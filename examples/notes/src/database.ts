import { Dexie, type Table } from "dexie";

/** A note as the server answers with it. */
export interface ServerNote {
  id: string;
  text: string;
  version: number;
  /** The last of this device's edits that the server has applied. */
  edit: number;
}

export interface Note {
  /** Chosen on this device, so that a note can be created offline. */
  id: string;
  createdAt: number;
  text: string;
  /** Counts the saves on this device. */
  edit: number;
  /** The last edit that the server has confirmed. */
  confirmedEdit: number;
  /** Assigned by the server. */
  serverId?: string;
  /** The server's version that the text is based on. */
  version: number;
  /** The server's copy, if it has refused an edit because the note was changed elsewhere. */
  conflict?: ServerNote;
}

export function emptyNote(id: string): Note {
  return { id, createdAt: Date.now(), text: "", edit: 0, confirmedEdit: 0, version: 0 };
}

/** Each account has a database of its own. */
export class NotesDatabase extends Dexie {
  declare notes: Table<Note, string>;
  /** Written by `stage` and emptied by the relay. */
  declare outbox: Table<unknown, number>;

  constructor(readonly account: string) {
    super(`notes of ${account}`, { chromeTransactionDurability: "strict" });
    this.version(1).stores({ notes: "id, createdAt", outbox: "++" });
  }
}
