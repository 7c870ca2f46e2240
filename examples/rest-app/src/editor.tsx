import { useMutation } from "@tanstack/react-query";
import { type ReactNode, useState } from "react";
import { client } from "./client";
import { type Change, save, type Task } from "./tasks";

type Props = { change: Change; current?: Task; onClose(): void };

const showModal = (dialog: HTMLDialogElement | null): void => dialog?.showModal();

/** It keeps the task that it was opened with. A temporary id and version stay valid when the real ones arrive. */
export function Editor({ change, current, onClose }: Props): ReactNode {
  const [title, setTitle] = useState(change.fields?.title ?? change.task?.title ?? "");
  const { mutate, error, isPending } = useMutation({
    mutationFn: save,
    onSuccess: onClose,
    onError: () => void client.invalidateQueries(),
  });
  // After a conflict, the user sees the newer task and may save over it.
  const task = error?.cause === 412 ? (current ?? change.task) : change.task;
  return (
    <dialog ref={showModal} onClose={onClose} aria-label="Task">
      <form
        onSubmit={(event) => {
          event.preventDefault();
          mutate({ ...change, task, fields: { ...change.fields, title } });
        }}
      >
        <label>
          Title <input required readOnly={isPending} value={title} onChange={({ target }) => setTitle(target.value)} />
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
