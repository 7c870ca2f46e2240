import { type UseMutationOptions, useMutation, useQuery } from "@tanstack/react-query";
import { useId, useSyncExternalStore } from "react";
import { headers, rest } from "./api";
import { client } from "./client";
import { type Id, PLACEHOLDER_HEADER, type UnsentWrite, type Write } from "./rest";

export type Fields = { title?: string; done?: boolean };
export type Task = Fields & { id: Id; etag: string };
/** Without `task` it is a create, and without `fields` a delete. `corrects` is a refused write that the user is fixing. */
export type Change = { task?: Task; fields?: Fields; corrects?: UnsentWrite };

const queryKey = ["tasks"];

async function request(path: string, init: RequestInit): Promise<unknown> {
  const response = await rest.fetch(path, { ...init, headers: { ...headers(), ...init.headers } });
  const json = await response.json().catch(() => undefined);
  if (response.ok && (json || response.status !== 200)) return json;
  throw new Error(json?.message ?? `The server gave an unexpected answer (${response.status}).`, {
    cause: response.status,
  });
}

// On a dead link, a read can hang for minutes.
const queryFn = async ({ signal }: { signal: AbortSignal }): Promise<Task[]> =>
  (await request("/api/tasks", { signal: AbortSignal.any([signal, AbortSignal.timeout(10_000)]) })) as Task[];

function withWrite(tasks: Task[], { list, method, id, fields, etag }: Write): Task[] {
  if (list !== "/api/tasks") return tasks;
  const old = tasks.find((task) => String(task.id) === String(id));
  if (method === "DELETE") return tasks.filter((task) => task !== old);
  if (!fields) return tasks;
  const changed = { ...old, ...fields, id: old?.id ?? id } as Task;
  if (etag) changed.etag = etag; // only if your records have this field
  if (old) return tasks.map((task) => (task === old ? changed : task));
  return method === "POST" ? [...tasks, changed] : tasks;
}

rest.subscribe((saved) => {
  if (saved) client.setQueryData<Task[]>(queryKey, (tasks) => tasks && withWrite(tasks, saved));
});

export function useTasks(): { tasks: Task[]; isLoaded: boolean; error: Error | null } {
  const waiting = useSyncExternalStore(rest.subscribe, rest.writes).filter(({ row }) => row.state !== "failed");
  const { data, error } = useQuery({ queryKey, queryFn });
  return { tasks: waiting.reduce(withWrite, data ?? []), isLoaded: data !== undefined, error };
}

/** Ignores a change while the last one is being saved. `isPending` would say so only at the next render. */
export function useSave(options?: UseMutationOptions<void, Error, Change>) {
  const mutationKey = [useId()];
  const mutation = useMutation({ ...options, mutationKey, mutationFn: save });
  function mutate(change: Change): void {
    if (client.isMutating({ mutationKey }) === 0) mutation.mutate(change);
  }
  return { ...mutation, mutate };
}

async function save({ task, fields, corrects }: Change): Promise<void> {
  const label = encodeURIComponent(labelOf({ task, fields }));
  const headers: Record<string, string> = { "Content-Type": "application/json", "local-label": label };
  if (task) headers["If-Match"] = task.etag;
  // With the id of the refused create, the writes that needed it can be retried.
  else if (corrects) headers[PLACEHOLDER_HEADER] = String(corrects.id);
  const init = { headers, body: JSON.stringify(fields) };
  if (task) await request(`/api/tasks/${task.id}`, { ...init, method: fields ? "PATCH" : "DELETE" });
  else await request("/api/tasks", { ...init, method: "POST" });
  // The correction is safe by now, so an error here must not make the user save it again.
  if (corrects) void rest.offline.cancel({ messageId: corrects.row.messageId, state: "failed" }).catch(console.error);
}

function labelOf({ task, fields }: Change): string {
  if (!task) return `Add “${fields?.title}”`;
  if (!fields) return `Delete “${task.title}”`;
  if (fields.title !== undefined) return `Rename “${task.title}” to “${fields.title}”`;
  return `Mark “${task.title}” as ${fields.done ? "done" : "not done"}`;
}

/** After any other answer, the server may have applied an earlier attempt, and a correction could repeat it. */
export const isRefused = ({ row }: UnsentWrite): boolean =>
  row.state === "failed" && [400, 412, 422].includes(Number(row.headers.HttpStatus));

export const findTask = (tasks: Task[], id: Id): Task | undefined =>
  tasks.find((task) => String(task.id) === String(rest.serverId(id)));
