import { useMutation } from "@tanstack/react-query";
import { type ReactNode, useState, useSyncExternalStore } from "react";
import { rest } from "./api";
import { Editor } from "./editor";
import { type Change, type Fields, findTask, isRefused, save, type Task, useTasks } from "./tasks";

export function List(): ReactNode {
  const { tasks, isLoaded, error } = useTasks();
  const refused = useSyncExternalStore(rest.subscribe, rest.writes).filter(isRefused);
  const [change, setChange] = useState<Change>();
  const edited = change?.task ?? change?.corrects;
  return (
    <>
      {error && <p role="status">The list could not be refreshed.</p>}
      {!error && !isLoaded && <p role="status">The list has not loaded yet.</p>}
      <ul>
        {tasks.map((task) => (
          <Row key={task.id} task={task} onEdit={() => setChange({ task })} />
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
  return (
    <li>
      <fieldset disabled={isPending}>
        <label>
          <input
            type="checkbox"
            checked={task.done ?? false}
            onChange={() => mutate({ task, fields: { done: !task.done } })}
          />
          {task.title}
        </label>
        <button
          type="button"
          onClick={() => {
            reset();
            onEdit();
          }}
        >
          Edit
        </button>
        <button type="button" onClick={() => mutate({ task })}>
          Delete
        </button>
      </fieldset>
      {error && <p role="alert">{error.message}</p>}
    </li>
  );
}
