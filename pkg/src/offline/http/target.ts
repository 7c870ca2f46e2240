// The arguments of one `fetch`, and where they lead.
import type { Progress } from "../../broker/index.js";

/** What `fetch` takes; the signal is not in it. */
export interface Call {
  readonly input: string | Request;
  readonly init: RequestInit;
  /** An estimate in bytes, for a body that can't be read. */
  readonly size?: number;
  /** With it, the request goes by XMLHttpRequest, and its time limit counts from the last byte that moved. */
  readonly onProgress?: (progress: Progress) => void;
}

/** The settings that `fetch` would use. The method is in upper case. */
export function targetOf({ input, init }: Call): Pick<Request, "url" | "method" | "redirect"> {
  const { url, method, redirect } =
    typeof input === "string" ? { url: input, method: "GET", redirect: "follow" as const } : input;
  return { url, method: (init.method ?? method).toUpperCase(), redirect: init.redirect ?? redirect };
}

export const withoutHash = (url: string): string => url.replace(/#.*/s, "");

export const isCrossOrigin = (url: string): boolean => new URL(url).origin !== globalThis.location?.origin;

export function originOf(call: Call): string {
  return new URL(targetOf(call).url).origin;
}
