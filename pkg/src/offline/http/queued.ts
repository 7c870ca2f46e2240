// The response that stands for a queued request.
import { safely } from "../../shared/errors.js";

export const QUEUED_HEADER = "pocket-broker-queued";

export function queuedResponse(messageId: string): Response {
  const headers = { "content-type": "application/json", [QUEUED_HEADER]: messageId };
  return new Response(JSON.stringify({ queued: true, messageId }), { status: 202, statusText: "Accepted", headers });
}

/** A copy of the application's response that `isQueued` recognises. */
export function markedQueued(response: Response, messageId: string): Response {
  const copy = new Response(response.clone().body, response);
  copy.headers.set(QUEUED_HEADER, messageId);
  return copy;
}

/** Whether a request was stored to be sent later. It takes a Response, a response of axios, or the parsed JSON body. */
export function isQueued(value: unknown): boolean {
  return (
    safely((): boolean => {
      const { status, headers, queued, messageId } = value as Response & Record<string, unknown>;
      if (status && headers) return Boolean(headers.get?.(QUEUED_HEADER) ?? Reflect.get(headers, QUEUED_HEADER));
      return queued === true && typeof messageId === "string";
    }) ?? false
  );
}
