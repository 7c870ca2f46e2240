import type { PendingMessage } from "pocket-broker";
import type { Note, NotesDatabase } from "./database";
import { find, instantiate, setText } from "./dom";
import { resolve, save, stateOf } from "./sync";

const LABELS = {
  synced: "Synced",
  waiting: "Waiting",
  retrying: "Retrying",
  conflict: "Conflict",
  failed: "Failed",
  unsaved: "Not saved",
};

/** A request can also fail without an answer, and then has no `HttpStatus`. */
function failureOf({ headers, lastError }: PendingMessage): string {
  if (headers.HttpStatus) return `The server answered ${headers.HttpStatus}. ${headers.HttpBody ?? ""}`;
  return `This edit has failed. ${lastError ?? ""}`;
}

/** The editor of one note. It saves at every keystroke; the debounce is in the queue, where a crash cannot lose it. */
export class Card {
  readonly element = instantiate("#note");
  readonly editor = find<HTMLTextAreaElement>("textarea", this.element);
  #note: Note;
  #pending: PendingMessage | undefined;
  #runningSaves = 0;
  #saveError = "";

  constructor(db: NotesDatabase, note: Note) {
    this.#note = note;
    const saveText = (): Promise<void> => this.#track(save(db, note.id, { text: this.editor.value }));
    this.editor.addEventListener("input", saveText);
    find(".retry", this.element).addEventListener("click", () => {
      const { conflict } = this.#note;
      return conflict ? this.#track(resolve(db, note.id, conflict, this.editor.value)) : saveText();
    });
    find(".discard", this.element).addEventListener("click", () => {
      const { conflict } = this.#note;
      return conflict && this.#track(resolve(db, note.id, conflict, conflict.text));
    });
  }

  get state(): keyof typeof LABELS {
    if (this.#saveError) return "unsaved";
    const state = stateOf(this.#note, this.#pending);
    return state === "synced" && this.#runningSaves > 0 ? "waiting" : state;
  }

  update(note: Note, pending: PendingMessage | undefined): void {
    // A query that began before the last save has older text.
    if (note.edit >= this.#note.edit) this.#note = note;
    this.#pending = pending;
    this.#render();
  }

  async #track(saving: Promise<Note>): Promise<void> {
    this.#runningSaves += 1;
    this.#render();
    try {
      const note = await saving;
      if (note.edit > this.#note.edit) this.#note = note;
      this.#saveError = "";
    } catch (error) {
      this.#saveError = `This text could not be stored on the device: ${error}`;
    }
    this.#runningSaves -= 1;
    this.#render();
  }

  #render(): void {
    const { element, editor, state } = this;
    const { text, serverId, conflict } = this.#note;
    // Until a save has succeeded, only the editor has the newest text.
    if (this.#runningSaves === 0 && !this.#saveError && editor.value !== text) editor.value = text;
    const name = serverId ? `Note ${serverId}` : "New note";
    const problems: Partial<Record<typeof state, string>> = {
      conflict:
        "The server has another version of this note. Retry overwrites it with your text. Discard drops your edit and keeps this:",
      failed: this.#pending && failureOf(this.#pending),
      unsaved: this.#saveError,
    };
    element.dataset.state = state;
    editor.ariaLabel = name;
    setText(find(".name", element), name);
    setText(find(".state", element), LABELS[state]);
    setText(find(".reason", element), problems[state] ?? "");
    setText(find(".theirs", element), conflict?.text ?? "");
    find(".problem", element).hidden = !problems[state];
    for (const selector of [".theirs", ".discard"]) find(selector, element).hidden = state !== "conflict";
  }
}
