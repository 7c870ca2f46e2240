// Shows the records. Elements are updated in place, so focus and typed text survive.
import type { Draft, Entry } from "./database";
import { attempt, find, instantiate, onSubmit, setText } from "./dom";
import { type Snapshot, type Status, statusOf } from "./status";

export interface Actions {
  add(draft: Draft): Promise<void>;
  retry(key: string): Promise<unknown>;
  discard(key: string): Promise<unknown>;
}

const items = new Map<string, HTMLElement>();

function setUpInspection(item: HTMLElement, parent: string, actions: Actions): void {
  const input = find<HTMLInputElement>("input", item);
  onSubmit(find("form", item), () => actions.add({ kind: "finding", parent, text: input.value }));
}

function setUpFinding(item: HTMLElement, parent: string, actions: Actions): void {
  const input = find<HTMLInputElement>("input", item);
  input.addEventListener("change", () =>
    attempt(async () => {
      const photos = Array.from(input.files ?? []);
      input.value = "";
      for (const photo of photos) await actions.add({ kind: "photo", parent, text: photo.name, photo });
    }),
  );
}

function showPhoto(item: HTMLElement, photo: Blob): void {
  const image = find<HTMLImageElement>("img", item);
  image.src = URL.createObjectURL(photo);
  for (const type of ["load", "error"]) image.addEventListener(type, () => URL.revokeObjectURL(image.src));
}

function create({ key, kind, parent, text, photo }: Entry, actions: Actions): HTMLElement {
  const item = find("li", instantiate(`#${kind}`));
  find(".text", item).textContent = text;
  find(".record", item).append(instantiate("#status"));
  find(".retry", item).ariaLabel = `Retry ${text}`;
  find(".retry", item).addEventListener("click", () => attempt(() => actions.retry(key)));
  find(".discard", item).ariaLabel = `Discard ${text}`;
  find(".discard", item).addEventListener("click", () => {
    const question = photo ? `Discard “${text}”?` : `Discard “${text}” and everything in it?`;
    if (confirm(question)) attempt(() => actions.discard(key));
  });
  if (kind === "inspection") setUpInspection(item, key, actions);
  if (kind === "finding") setUpFinding(item, key, actions);
  if (photo) showPhoto(item, photo);

  if (parent) items.get(parent)?.querySelector(".children")?.append(item);
  else find("#inspections").prepend(item);
  items.set(key, item);
  return item;
}

function showStatus(record: HTMLElement, { state, reason = "", progress }: Status): void {
  record.dataset["state"] = state;
  setText(find(".state", record), state);
  setText(find(".reason", record), reason);
  find(".actions", record).hidden = state !== "Refused";
  const bar = find<HTMLProgressElement>("progress", record);
  bar.hidden = progress === undefined;
  bar.value = progress ?? 0;
}

export function showList(snapshot: Snapshot, actions: Actions): void {
  const keys = new Set(snapshot.entries.map(({ key }) => key));
  for (const [key, item] of items) {
    if (keys.has(key)) continue;
    item.remove();
    items.delete(key);
  }
  for (const entry of snapshot.entries) {
    const item = items.get(entry.key) ?? create(entry, actions);
    showStatus(find(".record", item), statusOf(entry, snapshot));
  }
}
