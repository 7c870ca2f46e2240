// Gives `<pocket-unsent>` the receipts and the notes of its user.
import { notesPrefix } from "../../shared/databases.js";
import type { Entry, Note, OpenPanel, Receipt } from "../util/forms-hook.js";
import { readMap, writeMap } from "../util/stored-map.js";
import { pageOf, typeOf } from "./fields.js";
import { keepNote, MOST_NOTES, takeNotes } from "./notes.js";
import { offlineHooksOf } from "../hooks.js";

/** Milliseconds for which a note may be ahead of the list. */
const LAG = 60_000;
/** Each is compared with every form of the page. */
const MOST_COMPARED = 20;

export function panelFor(queue: string, user = ""): OpenPanel {
  const key = notesPrefix(queue) + user;
  takeNotes(key);
  return (offline, onChange, signal) => {
    const receipts = offlineHooksOf(offline).forms?.receipts;
    let reading: Promise<Entry[]> | undefined;
    let lastUnsent: string[] | undefined;
    const wereUnsent = new Set<string>();
    const listed = new Set<string>();
    const readAgain = (): void => {
      reading = undefined;
      onChange();
    };
    receipts?.watch(readAgain, signal);

    return async (unsent) => {
      const ids = unsent.map(idOf);
      // The news of its receipt may come later.
      if (lastUnsent?.some((id) => !ids.includes(id))) reading = undefined;
      for (const { row } of unsent) {
        // A form that Turbo has aborted gets no "queued" answer, so nothing has announced it.
        if (lastUnsent && !wereUnsent.has(row.messageId)) keepNote(key, row.messageId, row.body.url, row.body.body);
        wereUnsent.add(row.messageId);
      }
      lastUnsent = ids;
      reading ??= entriesOf(receipts?.list());
      const sent = (await reading).filter((entry) => !ids.includes(idOf(entry)));
      const missed = await entriesOf(offlineHooksOf(offline).missedForms?.());
      const here = location.href.replace(/#.*/, "");
      const mayLack = ({ row }: Entry): boolean =>
        wereUnsent.has(row.messageId) && pageOf(row.body) === here && row.reason?.kind !== "refused";
      const fromHere = [...missed, ...[...sent, ...unsent].filter(mayLack)].slice(-MOST_COMPARED);
      const entries = [...unsent, ...sent.reverse()];

      const notes = readMap<Note>(key);
      for (const entry of [...entries, ...missed]) entry.note = notes.get(idOf(entry));
      const current = new Set(entries.map(idOf));
      const kept = [...notes].filter(([id, { at }]) => current.has(id) || (!listed.has(id) && Date.now() - at < LAG));
      // A later call may know of a request that this one does not.
      if (kept.length < notes.size && lastUnsent === ids) writeMap(key, kept, MOST_NOTES);
      for (const id of current) listed.add(id);
      return { entries, fromHere };
    };
  };
}

const idOf = ({ row }: Entry): string => row.messageId;

/** If receipts can't be read, the unsent requests must still be shown. */
const entriesOf = async (reading?: Promise<Receipt[]>): Promise<Entry[]> =>
  (await reading?.catch(() => []))?.map(entryOf) ?? [];

function entryOf(receipt: Receipt): Entry {
  const { id, request } = receipt;
  const fields = [...receipt.fields, ...receipt.droppedFiles];
  // A site's `label` reads the body.
  const body = typeOf(request).includes("json")
    ? JSON.stringify(Object.fromEntries(fields))
    : String(new URLSearchParams(fields as string[][]));
  const row = { messageId: id, headers: {}, body: { ...request, body } } as Entry["row"];
  return { key: `sent:${id}`, row, fields, receipt };
}
