// The option `request` of `replay`: the call for a Request that it returns.
import { bytesOf } from "../../shared/bytes.js";
import { withBoundary } from "./multipart.js";
import { dropsBodies, sourceOf } from "./request-for.js";
import { sendable } from "./stored-request.js";
import type { Call } from "./target.js";
import { blobOf, fetchSettingsOf, LARGE } from "../../shared/request/to-stored-request.js";

/** Reads the body first: it may be a stream, which browsers can't upload to every server, and whose size the time limit needs. */
export async function callInstead(
  request: Request,
  stored: RequestInit,
  headers: Headers,
  messageId: string,
  signal: AbortSignal,
): Promise<Call> {
  const { url, method } = request;
  const unread =
    request.headers.get("Content-Type")?.startsWith("multipart/") && !(await readsForms())
      ? request.clone()
      : undefined;
  let given: Blob;
  try {
    given = sourceOf(request) ?? (await blobOf(request));
  } catch (error) {
    if (unread === undefined) throw error;
    // Its boundary then differs at each attempt, but it arrives.
    return { input: unread, init: { headers }, size: new Blob([stored.body as BlobPart]).size };
  }
  if (hasLostBody(request, stored)) {
    throw new TypeError(
      "The Request from `request` has no body, so it was not sent. This browser drops the body of a Request that is the second argument of " +
        '`new Request`. Pass `{ method, headers, body }` instead, with `body: ""` to send none.',
    );
  }
  const blob = await withBoundary(
    given,
    headers,
    `pocket-broker-${messageId}`,
    new Headers(stored.headers).get("Content-Type") ?? "",
    signal,
  );
  const body = blob.size >= LARGE ? await sendable(blob) : await bytesOf(blob);
  return {
    input: url,
    init: {
      method,
      headers,
      ...fetchSettingsOf(request),
      ...(blob.size > 0 && { body }),
    },
  };
}

let formsAreRead: Promise<boolean> | undefined;

/** WebKitGTK 2.50 can send a form that holds a Blob, but not read it. */
function readsForms(): Promise<boolean> {
  const read = async (): Promise<unknown> => {
    const form = new FormData();
    form.set("probe", new Blob(["probe"]));
    return new Response(form).blob();
  };
  formsAreRead ??= read().then(
    () => true,
    () => false,
  );
  return formsAreRead;
}

/**
 * Call it after reading the request: `bodyUsed` is then false only if it has no body, not even an empty one.
 * If the callback has changed the method or removed Content-Type, it has left out the body on purpose.
 */
function hasLostBody({ bodyUsed, method, headers }: Request, stored: RequestInit): boolean {
  if (bodyUsed || stored.body === undefined || !dropsBodies()) return false;
  return method === stored.method && (headers.has("Content-Type") || !new Headers(stored.headers).has("Content-Type"));
}
