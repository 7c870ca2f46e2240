// The end of an attempt of `pocket-broker/fetch`, as data that any tab's `replay` can judge. The storage promise covers it.
import { withReason } from "../util/failures.js";
import { type Arrived, withFields } from "./answer.js";
import { goesNative, withRedirect } from "./capacitor.js";
import type { RequestSettings } from "./settings.js";
import type { Call } from "./target.js";
import type { Asked } from "./verdict.js";

export interface StoredResponse {
  fields: Pick<Response, "status" | "statusText" | "ok" | "type" | "url" | "redirected">;
  headers: [string, string][];
  /** Undefined if it broke off. */
  body: Uint8Array<ArrayBuffer> | undefined;
  asked: Asked;
}

/** `isBlocked`: the error fails the request for good. */
export type StoredAnswer = StoredResponse | { error: string; isBlocked?: boolean };

export interface EarlierAnswer {
  readonly answer: StoredAnswer;
  /** Called if the verdict is not "done". The next attempt has to send the request. */
  discard(): void;
}

export function toStoredResponse(response: Response, body: StoredResponse["body"], asked: Asked): StoredResponse {
  const { status, statusText, ok, type, url, redirected, headers } = response;
  return { fields: { status, statusText, ok, type, url, redirected }, headers: [...headers], body, asked };
}

export function fromStoredResponse({ fields, headers, body }: StoredResponse): Arrived {
  const content = body ?? new ReadableStream({ start: (stream): void => stream.error(new TypeError("network error")) });
  // The constructor refuses the status 0, and a body with a status such as 204.
  return {
    response: withFields(new Response(body?.length === 0 ? null : content, { headers }), fields),
    cut(): void {},
  };
}

/** Gives what the attempt got, or throws as it did. */
export async function restore(answer: StoredAnswer, call: Call, settings: RequestSettings): Promise<[Arrived, Asked]> {
  if ("error" in answer) throw withReason(answer.isBlocked ? "unsure" : "unanswered", new Error(answer.error));
  const [arrived, { asked }] = [fromStoredResponse(answer), answer];
  if (!goesNative(call, settings)) return [arrived, asked];
  const response = await withRedirect(arrived.response, call, settings);
  return [
    { ...arrived, response },
    { ...asked, isRedirected: asked.isRedirected || response.redirected },
  ];
}
