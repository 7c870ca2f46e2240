// Everything that the user can change or download goes through this dialog.
import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { errorText } from "./format.js";

export interface Question {
  question: string;
  /** Resolves with a sentence that says what happened. */
  run(form: FormData): Promise<string>;
}

/** A question that takes a read, which is made while the dialog is open. A sentence says why there is nothing to ask. */
interface Preparation {
  prepare(signal: AbortSignal): Promise<Question | string>;
}

export type Action = (Question | Preparation) & {
  /** Names both the button that opens the dialog and the one that confirms. */
  label: string;
  consequence: string;
  isDestructive?: boolean;
  /** It is also offered in a read-only inspector. */
  changesNothing?: boolean;
  fields?: ComponentChildren;
  /** Is told when it begins to run, and when it has its answer. */
  onRunning?(isRunning: boolean): void;
};

export function Confirm({ action, onOutcome, onClose }: { action: Action; onOutcome(text: string): void; onClose(): void }) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [asked, setAsked] = useState("run" in action ? action : undefined as Question | undefined);
  const [isRunning, setRunning] = useState(false);
  const [error, setError] = useState<string>();
  useLayoutEffect(() => {
    const shown = new AbortController();
    dialog.current?.showModal();
    if ("prepare" in action) void prepare(action, shown.signal);
    return () => shown.abort();
  }, []);

  async function prepare(preparation: Preparation, signal: AbortSignal) {
    const prepared = await preparation.prepare(signal).catch(errorText);
    if (signal.aborted) return;
    if (typeof prepared !== "string") return setAsked(prepared);
    onOutcome(prepared);
    close();
  }

  function close() {
    if (dialog.current === null) return;
    dialog.current.close();
    // The button that opened the dialog may be gone, and can't take the focus back.
    const root = dialog.current.getRootNode() as ShadowRoot;
    if (root.activeElement === null || dialog.current.contains(root.activeElement)) root.querySelector<HTMLElement>("[role=grid]")?.focus({ preventScroll: true });
    onClose();
  }

  async function submit(event: SubmitEvent) {
    event.preventDefault();
    if (isRunning || asked === undefined) return;
    setRunning(true);
    setError(undefined);
    action.onRunning?.(true);
    onOutcome(`${action.label}: no answer yet.`);
    try {
      onOutcome(await asked.run(new FormData(event.target as HTMLFormElement)));
      close();
    } catch (reason) {
      setError(errorText(reason));
      onOutcome(dialog.current?.open ? "" : errorText(reason));
      setRunning(false);
    }
    action.onRunning?.(false);
  }

  return (
    <dialog ref={dialog} role="alertdialog" aria-labelledby="question" aria-describedby="consequence" onClose={close}>
      <form onSubmit={submit}>
        <h2 id="question" aria-live="polite">{asked?.question ?? "Counting…"}</h2>
        <p id="consequence">{action.consequence}</p>
        {action.fields}
        {error && <p class="banner" role="alert">{error}</p>}
        <div class="buttons">
          <span class="note" aria-live="polite">{isRunning && "No answer yet."}</span>
          <button type="button" autofocus onClick={close}>{isRunning ? "Hide" : "Back"}</button>
          <button class={action.isDestructive ? "primary danger" : "primary"} aria-disabled={isRunning || asked === undefined}>{action.label}</button>
        </div>
      </form>
    </dialog>
  );
}
