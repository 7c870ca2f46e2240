// Everything that the user can change or download goes through this dialog.
import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { errorText } from "./format.js";

export interface Action {
  /** Names both the button that opens the dialog and the one that confirms. */
  label: string;
  question: string;
  consequence: string;
  isDestructive?: boolean;
  /** It is also offered in a read-only inspector. */
  changesNothing?: boolean;
  fields?: ComponentChildren;
  /** Resolves with a sentence that says what happened. */
  run(form: FormData): Promise<string>;
}

export function Confirm({ action, onOutcome, onClose }: { action: Action; onOutcome(text: string): void; onClose(): void }) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [isRunning, setRunning] = useState(false);
  const [error, setError] = useState<string>();
  useLayoutEffect(() => dialog.current?.showModal(), []);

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
    if (isRunning) return;
    setRunning(true);
    setError(undefined);
    try {
      onOutcome(await action.run(new FormData(event.target as HTMLFormElement)));
      close();
    } catch (reason) {
      if (dialog.current?.open) setError(errorText(reason));
      else onOutcome(errorText(reason));
      setRunning(false);
    }
  }

  return (
    <dialog ref={dialog} role="alertdialog" aria-labelledby="question" aria-describedby="consequence" onClose={close}>
      <form onSubmit={submit}>
        <h2 id="question">{action.question}</h2>
        <p id="consequence">{action.consequence}</p>
        {action.fields}
        {error && <p class="banner" role="alert">{error}</p>}
        <div class="buttons">
          <button type="button" autofocus onClick={close}>{isRunning ? "Hide" : "Back"}</button>
          <button class={action.isDestructive ? "primary danger" : "primary"} aria-disabled={isRunning}>{isRunning ? "Working…" : action.label}</button>
        </div>
      </form>
    </dialog>
  );
}
