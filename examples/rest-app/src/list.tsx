import { type ReactNode, useState, useSyncExternalStore } from "react";
import { rest } from "./api";
import { Editor } from "./editor";
import type { Id } from "./rest";
import { type Change, type Fields, findTask, isRefused, type Task, useSave, useTasks } from "./tasks";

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
      <button type="button" onClick={() => setChange({})}>
        Add a task
      </button>
      <Rows tasks={tasks} onEdit={(task) => setChange({ task })} />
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

/** While the pointer is on the list, each task keeps its place, even a deleted one. Otherwise a click could hit the next one's button. */
function Rows({ tasks, onEdit }: { tasks: Task[]; onEdit(task: Task): void }): ReactNode {
  const current = new Map(tasks.map((task) => [keyOf(task), task]));
  const [held, setHeld] = useState<typeof current>();
  const shown = new Map([...(held ?? []), ...current]);
  if (held && shown.size > held.size) setHeld(shown);
  return (
    <ul onMouseEnter={() => setHeld(shown)} onMouseLeave={() => setHeld(undefined)}>
      {[...shown].map(([key, task]) => (
        <Row key={key} task={task} isGone={!current.has(key)} onEdit={() => onEdit(task)} />
      ))}
    </ul>
  );
}

function Row({ task, isGone, onEdit }: { task: Task; isGone: boolean; onEdit(): void }): ReactNode {
  const { mutate, error, isPending, reset } = useSave();
  function edit(): void {
    if (isPending) return;
    reset();
    onEdit();
  }
  return (
    <li inert={isGone}>
      {/* `disabled` would take the focus from the control. */}
      <fieldset aria-disabled={isPending}>
        <label className="repeatable">
          <input
            type="checkbox"
            checked={task.done ?? false}
            onChange={() => mutate({ task, fields: { done: !task.done } })}
          />
          {task.title}
        </label>
        <button type="button" onClick={edit}>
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
