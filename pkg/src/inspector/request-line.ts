// A stored request in a list: "POST /notes · 403". Printed as objects, all requests would begin alike.
import type { Reason } from "../broker/index.js";
import { safely } from "../shared/errors.js";
import { clipped } from "./format.js";

const PATH_LENGTH = 200;

/** In two parts, so that a narrow column can shorten the path and keep the status. */
export type RequestLine = [target: string, status: string];

interface Row {
  body?: unknown;
  headers?: Record<string, string>;
  reason?: Reason;
}

/** Undefined if the row's body is no stored request. */
export function requestLine({ body, headers, reason }: Row): RequestLine | undefined {
  const { url, method } = (body ?? {}) as Record<string, unknown>;
  if (
    typeof url !== "string" ||
    typeof method !== "string" ||
    !/^https?:/i.test(url) ||
    !/^[a-z-]{1,20}$/i.test(method)
  )
    return undefined;
  const parsed = safely(() => new URL(url));
  if (parsed === undefined) return undefined;
  const status = reason?.status?.toString() ?? headers?.["HttpStatus"] ?? "";
  return [
    `${method.toUpperCase()} ${clipped(parsed.pathname + parsed.search, PATH_LENGTH)}`,
    /^\d{3}$/.test(status) ? ` · ${status}` : "",
  ];
}
