import { useMutation } from "@tanstack/react-query";
import { type ReactNode, useState, useSyncExternalStore } from "react";
import { rest } from "./api";
import { Editor } from "./editor";
import type { Id } from "./rest";
import { type Change, type Fields, findTask, isRefused, save, type Task, useTasks } from "./tasks";

const temporaryIds = new Set<Id>();

/** A task keeps its temporary id as its key. With a new key, React would replace the row and lose a click on it. */
function keyOf({ id }: Task): Id {
  if (String(id).startsWith("pending-")) temporaryIds.add(id);
  return [...temporaryIds].find((temporary) => rest.serverId(temporary) === id) ?? id;
}

export function List(): ReactNode {
  const { tasks, isLoaded, error } = useTasks();
  const refused = useSyncExternalStore(rest.subscribe, rest.writes).filter(isRefused);
  const [change, setChange] = useState<Change>();
  const edited = change?.task ?? change?.corrects;
  return (
    <>
      <p role="status">
        {error && "The list could not be refreshed."}
        {!error && !isLoaded && "The list has not loaded yet."}
      </p>
      <ul>
        {tasks.map((task) => (
          <Row key={keyOf(task)} task={task} onEdit={() => setChange({ task })} />
        ))}
      </ul>
      <button type="button" onClick={() => setChange({})}>
        Add a task
      </button>
      {refused.map((corrects) => {
        const fields: Fields = corrects.fields ?? {};
        const task = findTask(tasks, corrects.id);
        if (fields.title === undefined || (!task && corrects.method !== "POST")) return null;
        return (
          <button type="button" key={corrects.row.messageId} onClick={() => setChange({ task, fields, corrects })}>
            Fix “{fields.title}”
          </button>
        );
      })}
      {change && (
        <Editor change={change} current={edited && findTask(tasks, edited.id)} onClose={() => setChange(undefined)} />
      )}
    </>
  );
}

function Row({ task, onEdit }: { task: Task; onEdit(): void }): ReactNode {
  const { mutate, error, isPending, reset } = useMutation({ mutationFn: save });
  // `disabled` would take the focus from the control.
  const unlessPending = (action: () => void) => (isPending ? () => {} : action);
  return (
    <li>
      <fieldset aria-disabled={isPending}>
        <label>
          <input
            type="checkbox"
            checked={task.done ?? false}
            onChange={unlessPending(() => mutate({ task, fields: { done: !task.done } }))}
          />
          {task.title}
        </label>
        <button
          type="button"
          onClick={unlessPending(() => {
            reset();
            onEdit();
          })}
        >
          Edit
        </button>
        <button type="button" onClick={unlessPending(() => mutate({ task }))}>
          Delete
        </button>
      </fieldset>
      {error && <p role="alert">{error.message}</p>}
    </li>
  );
}
