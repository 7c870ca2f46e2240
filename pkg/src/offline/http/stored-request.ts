// A stored request as the arguments of `fetch`.
import { bytesOf } from "../../shared/bytes.js";
import { describe } from "../../shared/check.js";
import { tagOf } from "../../shared/tag.js";
import { textOf } from "./call.js";
import { type Init, initOf } from "./send.js";
import { UnrecoverableError } from "../../broker/index.js";
import type { StoredRequest } from "../../shared/types/request.js";

/** Under jsdom, a Blob of Node's is no instance of the global Blob. */
const isBlob = (body: unknown): body is Blob => body instanceof Blob || tagOf(body) === "Blob";

/**
 * A stored body as `fetch` can send it. Throws UnrecoverableError for a Blob whose file is gone: sending that would fail for ever,
 * like a server that can't be reached.
 */
export async function sendable(body: BodyInit): Promise<BodyInit> {
  if (!isBlob(body)) return body;
  await bytesOf(body.slice(-1)).catch((cause: unknown): never => {
    throw new UnrecoverableError(
      `The stored body can't be read, so it was not sent: its file has changed or is gone (${textOf(cause)}).`,
      { cause },
    );
  });
  // Node's `fetch` would send the text "[object Blob]" for a Blob of jsdom.
  return typeof body.stream === "function" ? body : bytesOf(body);
}

/** The arguments of `fetch` for a message's body. Throws UnrecoverableError if the body is no stored request. */
export function fromStoredRequest(stored: StoredRequest): { url: string; init: Init } {
  const wrong = (what: string, cause?: unknown): UnrecoverableError =>
    new UnrecoverableError(`The message's body is no stored request: ${what}. toStoredRequest makes one.`, { cause });
  if (typeof stored !== "object" || stored === null) throw wrong(`it is ${describe(stored)}`);
  const { url, method, body } = stored;
  if (typeof url !== "string" || typeof method !== "string") throw wrong("url and method must be strings");
  if (!/^https?:/i.test(url)) throw wrong("its url must be an absolute one, of http or https");
  const isBody = body === undefined || typeof body === "string" || tagOf(body) === "ArrayBuffer" || isBlob(body);
  if (!isBody) throw wrong(`its body must be a string, an ArrayBuffer or a Blob, not ${describe(body)}`);
  try {
    const init = initOf(stored);
    if (stored.cache === "only-if-cached") init.mode = "same-origin";
    // fetch would refuse these, with an error that looks like a network's.
    new Request(url, { ...init, body: null });
    if (body !== undefined && /^(get|head)$/i.test(method)) throw new TypeError(`${method} has no body`);
    return { url, init };
  } catch (cause) {
    throw wrong(textOf(cause), cause);
  }
}
