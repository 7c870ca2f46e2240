import type { Entry } from "./database";

function postJson(url: string, fields: object): Request {
  const headers = { "Content-Type": "application/json" };
  return new Request(url, { method: "POST", headers, body: JSON.stringify(fields) });
}

/** The request that creates a record on the server. */
export function requestFor({ kind, text, photo }: Entry): Request {
  if (kind === "inspection") return postJson("/api/inspections", { site: text });
  if (kind === "finding") return postJson("/api/inspections/:parent/findings", { text });
  return new Request("/api/findings/:parent/photos", { method: "POST", body: photo });
}
