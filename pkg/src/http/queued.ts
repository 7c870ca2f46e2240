// The response that stands for a queued request.
import { safely } from "../util/errors.js";

const HEADER = "pocket-broker-queued";

export function queuedResponse(messageId: string): Response {
  const headers = { "content-type": "application/json", [HEADER]: messageId };
  return new Response(JSON.stringify({ queued: true, messageId }), { status: 202, statusText: "Accepted", headers });
}

/** Whether a request was stored to be sent later. It takes a Response, a response of axios, or the parsed JSON body. */
export function isQueued(value: unknown): boolean {
  return (
    safely((): boolean => {
      const { status, headers, queued, messageId } = value as Response & Record<string, unknown>;
      if (status === 202) return Boolean(headers.get?.(HEADER) ?? Reflect.get(headers, HEADER));
      return queued === true && typeof messageId === "string";
    }) ?? false
  );
}
