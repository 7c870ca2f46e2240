import { type ReactNode, useState } from "react";
import { type Change, type Task, useSave } from "./tasks";

type Props = { change: Change; current?: Task; onClose(): void };

const showModal = (dialog: HTMLDialogElement | null): void => dialog?.showModal();

/** It keeps the task that it was opened with. A temporary id and version stay valid when the real ones arrive. */
export function Editor({ change, current, onClose }: Props): ReactNode {
  const [title, setTitle] = useState(change.fields?.title ?? change.task?.title ?? "");
  const [hadConflict, setHadConflict] = useState(false);
  const { mutate, error, isPending } = useSave({
    onSuccess: onClose,
    onError: ({ cause }) => setHadConflict((had) => had || cause === 412),
  });
  // After a conflict, the user sees the newer task and may save over it. Another tab may have fixed a refused create.
  const task = hadConflict ? (current ?? change.task) : (change.task ?? current);
  return (
    // If Escape closed it during a save, a refusal would go unseen and the text would be lost.
    <dialog
      ref={showModal}
      onClose={({ currentTarget }) => (isPending ? currentTarget.showModal() : onClose())}
      aria-label="Task"
    >
      <form
        onSubmit={(event) => {
          event.preventDefault();
          if (!change.corrects && title.trim() === task?.title) onClose();
          else mutate({ ...change, task, fields: { ...change.fields, title: title.trim() } });
        }}
      >
        <label>
          Title{" "}
          <input
            required
            pattern=".*\S.*"
            readOnly={isPending}
            value={title}
            onChange={({ target }) => setTitle(target.value)}
          />
        </label>
        {task && <p>This replaces “{task.title}”.</p>}
        {error && <p role="alert">{error.message}</p>}
        <button type="submit" disabled={isPending}>
          {isPending ? "Saving…" : "Save"}
        </button>
        <button type="button" disabled={isPending} onClick={onClose}>
          Cancel
        </button>
      </form>
    </dialog>
  );
}
