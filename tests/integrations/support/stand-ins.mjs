// Stand-ins for PocketBase and PostgREST, which Debian, conda-forge, npm and PyPI do not have from their makers.
// Each has one table of notes, in `server.notes`, and accepts only the token `server.token`.
import { listen } from "./backends.mjs";

const json = (status, body, headers) => ({
  status,
  headers: { "Content-Type": "application/json", ...headers },
  body: JSON.stringify(body),
});

async function standIn(t, answer) {
  const server = { token: "token-1", notes: new Map() };
  server.url = await listen(t, (request, body) =>
    answer(server, request, body.length > 0 ? JSON.parse(body) : undefined),
  );
  return server;
}

/**
 * The answers of PocketBase 0.40 for a collection whose rules require a user. It takes a bad token for a guest.
 * The text "unique" stands for a value under a second unique index, and the rules forbid deleting the note "theirs".
 */
export const pocketBase = (t) =>
  standIn(t, ({ token, notes }, { method, url, headers }, note) => {
    const refusal = (status, message, data = {}) => json(status, { data, message, status });
    const isUser = headers.authorization === token;
    if (url === "/api/collections/users/auth-refresh")
      return isUser ? json(200, { token }) : refusal(401, "The request requires valid record authorization token.");
    if (method === "POST") {
      if (!isUser) return refusal(400, "Failed to create record.");
      if (!note.text) return refusal(400, "Failed to create record.", { text: { code: "validation_required" } });
      if (note.text === "unique" && [...notes.values()].includes(note.text))
        return refusal(400, "Failed to create record.", { text: { code: "validation_not_unique" } });
      if (notes.has(note.id))
        return refusal(400, "Failed to create record.", { id: { code: "validation_not_unique" } });
      notes.set(note.id, note.text);
      return json(200, note);
    }
    const id = url.split("/").at(-1);
    if (!isUser || !notes.has(id) || (method === "DELETE" && id === "theirs"))
      return refusal(404, "The requested resource wasn't found.");
    if (method === "GET") return json(200, { id, text: notes.get(id) });
    if (method === "DELETE") notes.delete(id);
    else notes.set(id, note.text);
    return method === "DELETE" ? { status: 204 } : json(200, { id, ...note });
  });

/** The answers of PostgREST, after its Response.hs. Row security lets the user read the note "theirs", but not change it. */
export const postgRest = (t) =>
  standIn(t, ({ token, notes }, { method, url, headers }, note) => {
    if (headers.authorization !== `Bearer ${token}`) return json(401, { code: "PGRST303", message: "JWT expired" });
    const prefers = (preference) => (headers.prefer ?? "").split(/, */).includes(preference);
    const id = note?.id ?? new URL(url, "http://localhost").searchParams.get("id").slice("eq.".length);
    const total = (count) => (prefers("count=exact") ? Number(count) : "*");
    if (method === "GET")
      return json(200, notes.has(id) ? [{ id, text: notes.get(id) }] : [], {
        "Content-Range": `${notes.has(id) ? "0-0" : "*"}/${total(notes.has(id))}`,
      });
    if (method === "POST" && notes.has(id) && !prefers("resolution=ignore-duplicates"))
      return json(409, { code: "23505" });

    const isChanged = method === "POST" ? !notes.has(id) : notes.has(id) && id !== "theirs";
    if (isChanged && method === "DELETE") notes.delete(id);
    else if (isChanged) notes.set(id, note.text);
    const range = { "Content-Range": `${isChanged && method === "PATCH" ? "0-0" : "*"}/${total(isChanged)}` };
    if (prefers("return=representation"))
      return json(method === "POST" ? 201 : 200, isChanged ? [{ id, ...note }] : [], range);
    return { status: method === "POST" ? 201 : 204, headers: range };
  });
