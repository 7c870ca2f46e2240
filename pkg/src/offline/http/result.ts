// The result that `replay` stores in an outcome.
import type { ReplayResult } from "../types/http.js";
import { parseJson } from "../../shared/parse-json.js";
import { type Arrived, readUpTo, text } from "./answer.js";

export const MAX_BODY_BYTES = 65_536;

export function withoutBody({ status, headers }: Response): ReplayResult {
  return { status, location: headers.get("location"), etag: headers.get("etag"), body: null };
}

/** Rejects if the body breaks off. It parses a body of any type, because many servers label JSON as text/html. */
export async function readResult(arrived: Arrived): Promise<ReplayResult> {
  const result = withoutBody(arrived.response);
  const content = await readUpTo(arrived, MAX_BODY_BYTES);
  if (!content.isWhole) return result;
  const body = text(content);
  try {
    const value = parseJson(body);
    // Plain text such as the id 12e3 only looks like a number.
    const isText =
      typeof value === "number" &&
      String(value) !== body.trim() &&
      !/json/i.test(arrived.response.headers.get("content-type") ?? "");
    return { ...result, body: isText ? body : value };
  } catch {
    return { ...result, body };
  }
}
